package backup_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
)

// withBroker runs use on a single broker with the given directory.
func (f *fixture) withBroker(dir string, use func(*fixture)) {
	broker, err := samsa.Open(f.ctx, samsa.Config{Dir: dir, Logger: f.logger()})
	require.NoError(f, err)
	defer func() { require.NoError(f, broker.Close()) }()
	other := *f
	other.client = broker.Client()
	use(&other)
}

func TestOldDirectoryIsDetectedAndSkipped(t *testing.T) {
	current, old := t.TempDir(), filepath.Join(t.TempDir(), "old")
	run(t, func(f *fixture) {
		f.withBroker(current, func(f *fixture) {
			f.create(samsa.TopicConfig{Name: "orders"})
			f.send("orders", 0, "a")
		})
		require.NoError(f, os.CopyFS(old, os.DirFS(current)))
		f.withBroker(current, func(f *fixture) {
			f.send("orders", 0, "b")
			f.once()
			f.recover()
		})
		f.withBroker(old, func(f *fixture) {
			_, err := backup.Recover(f.ctx, f.client, f.store)
			require.ErrorIs(f, err, samsa.ErrOldDirectory)
			require.ErrorContains(f, err, "partition orders/0")

			require.NoError(f, backup.Skip(f.ctx, f.client, 0))
			f.recover()
			f.send("orders", 0, "c")
			f.once()
			require.Equal(f, []string{"0:a", fmt.Sprint(1+gap, ":c")}, f.archived(0, "orders", 0))
			require.Equal(f, []string{"0:a", "1:b"}, f.archived(1, "orders", 0))
			require.Equal(f, 1, f.logs.count("log differs from its backup"))
		})
	})
}

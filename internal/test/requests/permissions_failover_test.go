package requests

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
)

// Each broker in turn fails, and returns with or without its data.
func TestEnforcementSurvivesFailoverAndRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newACLFixture(t, samsatest.Config{})
		write := onTopic(samsa.ACLWrite, "rides")
		producer, err := f.alice.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		send := func() error { return errorOf(producer.Send(f.ctx, record("rides", "v"))) }
		requireEnforced := func() {
			// A change of the leader can cancel an attempt, whose outcome is then unknown although its retry is denied.
			require.ErrorIs(t, f.send(f.dial("alice"), "rides", "v"), samsa.ErrDenied)
			require.ErrorIs(t, send(), samsa.ErrDenied)
			require.Empty(t, unexported.KnownTopics(f.alice))
			time.Sleep(5 * time.Second)
			f.requireDenied(f.send(f.dial("alice"), "rides", "v"), write)
			f.requireDenied(send(), write)
			require.Empty(t, unexported.KnownTopics(f.alice))
		}
		for _, id := range f.Brokers() {
			f.grant(write)
			require.NoError(t, send())
			f.revoke(write)
			require.NoError(t, f.Kill(id))
			requireEnforced()
			if id == 1 {
				f.Disk(id).Revive()
				removeAll(t, f.Disk(id), "samsa")
			}
			require.NoError(t, f.Restart(f.ctx, id))
			requireEnforced()
			time.Sleep(time.Minute) // the vote returns
			require.NoError(t, f.WaitISR(f.ctx, "rides", 3))
			require.NoError(t, f.root.TransferLeader(f.ctx, "rides", 0, id))
		}
		require.NoError(t, f.KillAll())
		for _, id := range f.Brokers() {
			require.NoError(t, f.Restart(f.ctx, id))
		}
		requireEnforced()
		f.grant(write)
		require.NoError(t, send())
		info, err := f.root.Topic("rides").Partition(0).Info(f.ctx)
		require.NoError(t, err)
		require.EqualValues(t, 4, info.End)
	})
}

func removeAll(t *testing.T, disk log.FS, path string) {
	names, _ := disk.ReadDir(path) // fails for a file
	for _, name := range names {
		removeAll(t, disk, filepath.Join(path, name))
	}
	require.NoError(t, disk.Remove(path))
}

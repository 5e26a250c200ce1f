package log_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func TestLogKeepsItsDirectoryAfterChdir(t *testing.T) {
	home := t.TempDir()
	t.Chdir(home)
	l, _, err := log.Open(log.OS(), "orders", log.Config{Space: log.NewSpace(log.OS(), "orders", 1)})
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	var b log.Builder
	b.Append(0, nil, []byte("tea"), nil)
	_, err = l.Append(0, b.Build())
	require.NoError(t, err)
	require.NoError(t, l.Close())

	strays, err := os.ReadDir(".")
	require.NoError(t, err)
	require.Empty(t, strays)
	report, err := log.Verify(log.OS(), filepath.Join(home, "orders"))
	require.NoError(t, err)
	require.EqualValues(t, 1, report.End)
}

//go:build unix

package log_test

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
)

// A noSyncFS skips all syncs, because thousands of real ones would take minutes.
type noSyncFS struct{ log.FS }

type noSyncFile struct{ log.File }

func (noSyncFS) SyncDir(string) error { return nil }
func (noSyncFile) Sync() error        { return nil }
func (u noSyncFS) wrap(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return noSyncFile{f}, nil
}
func (u noSyncFS) Open(name string) (log.File, error)   { return u.wrap(u.FS.Open(name)) }
func (u noSyncFS) Create(name string) (log.File, error) { return u.wrap(u.FS.Create(name)) }

// setRlimitField is generic because the type of Rlimit's fields depends on the operating system.
func setRlimitField[T int64 | uint64](to *T, n int) { *to = T(n) }

// 5,000 logs are used in a process that may open 1,024 files. A sampled run scales down both
// numbers.
func TestManyLogsWorkWithLowDescriptorLimit(t *testing.T) {
	sample.Heavy(t)
	n := repetitionsToRun(5000)
	few := 1024 * n / 5000
	var before syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	now := before
	setRlimitField(&now.Cur, few)
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &now))
	defer func() { require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before)) }()

	files := log.NewFileLimit(0)
	require.Equal(t, few/2, files.Limit())
	logs := openManyLogs(t, noSyncFS{subdirFS{log.OS(), t.TempDir()}}, n, files)
	for round := range 2 {
		for i, l := range logs {
			appendValues(t, l, 0, fmt.Sprint(i, round))
		}
	}
	for i, l := range logs {
		require.Equal(t, []string{fmt.Sprint(i, 0), fmt.Sprint(i, 1)}, readValues(t, l, 0))
		require.LessOrEqual(t, files.Open(), files.Limit())
		require.NoError(t, l.Close())
	}
}

//go:build unix

package log_test

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// unsynced is a disk on which syncs do nothing, because thousands take minutes.
type unsynced struct{ log.FS }

type unsyncedFile struct{ log.File }

func (unsynced) SyncDir(string) error { return nil }
func (unsyncedFile) Sync() error      { return nil }
func (u unsynced) file(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}
func (u unsynced) Open(name string) (log.File, error)   { return u.file(u.FS.Open(name)) }
func (u unsynced) Create(name string) (log.File, error) { return u.file(u.FS.Create(name)) }

// The type of a limit differs among systems.
func setLimit[T int64 | uint64](to *T, n int) { *to = T(n) }

// 5,000 logs are in use in a process that may open 1,024 files, or a tenth of both.
func TestManyLogsInAProcessWithFewFiles(t *testing.T) {
	n := share(5000)
	few := 1024 * n / 5000
	var before syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	now := before
	setLimit(&now.Cur, few)
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &now))
	defer func() { require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before)) }()

	files := log.NewFileLimit(0)
	require.Equal(t, few/2, files.Limit())
	logs := openMany(t, unsynced{in{log.OS(), t.TempDir()}}, n, files)
	for round := range 2 {
		for i, l := range logs {
			appendTo(t, l, 0, fmt.Sprint(i, round))
		}
	}
	for i, l := range logs {
		require.Equal(t, []string{fmt.Sprint(i, 0), fmt.Sprint(i, 1)}, values(t, l, 0))
		require.LessOrEqual(t, files.Open(), files.Limit())
		require.NoError(t, l.Close())
	}
}

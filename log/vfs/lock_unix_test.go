//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package vfs_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/vfs"
)

// flockPath locks one file exclusively, as earlier releases and flock(1) do.
func flockPath(t *testing.T, path string) error {
	f, err := os.Open(path)
	require.NoError(t, err)
	t.Cleanup(func() { f.Close() })
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
}

func TestLockOutlivesItsFile(t *testing.T) {
	dir := t.TempDir()
	other, output := lockInSubprocess(t, dir)
	require.Equal(t, "<nil>", output)
	require.NoError(t, os.Remove(filepath.Join(dir, "lock")))
	for range 2 { // the first attempt creates a new file
		_, err := vfs.LockDir(vfs.OS(), dir)
		require.ErrorIs(t, err, vfs.ErrLocked)
	}
	require.NoError(t, other.Process.Kill())
	_ = other.Wait() // the error only reports the kill
	unlock, err := vfs.LockDir(vfs.OS(), dir)
	require.NoError(t, err)
	require.NoError(t, unlock())
}

func TestLockExcludesEarlierReleasesBothWays(t *testing.T) {
	dir := t.TempDir()
	unlock, err := vfs.LockDir(vfs.OS(), dir)
	require.NoError(t, err)
	require.ErrorIs(t, flockPath(t, filepath.Join(dir, "lock")), syscall.EWOULDBLOCK)
	require.NoError(t, unlock())
	require.NoError(t, flockPath(t, filepath.Join(dir, "lock")))
	_, err = vfs.LockDir(vfs.OS(), dir)
	require.ErrorIs(t, err, vfs.ErrLocked)
}

func TestLockToleratesAStartScriptThatLocksTheDirectory(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, flockPath(t, dir))
	unlock, err := vfs.LockDir(vfs.OS(), dir)
	require.NoError(t, err)
	_, err = vfs.LockDir(vfs.OS(), dir)
	require.ErrorIs(t, err, vfs.ErrLocked)
	require.NoError(t, unlock())
}

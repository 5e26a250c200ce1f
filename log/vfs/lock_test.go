package vfs_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/vfs"
)

// syncedDirs notes which directories were synced.
type syncedDirs struct {
	vfs.FS
	dirs []string
}

func (s *syncedDirs) SyncDir(dir string) error {
	s.dirs = append(s.dirs, filepath.ToSlash(dir))
	return s.FS.SyncDir(dir)
}

func TestLockDirMakesTheDirectoryDurably(t *testing.T) {
	fsys := &syncedDirs{FS: vfs.NewMemFS()} // no Locker
	require.NoError(t, fsys.MkdirAll("a"))
	for _, synced := range [][]string{{".", "a", "a/b"}, {"a/b"}} { // whoever made it may have died before
		fsys.dirs = nil
		unlock, err := vfs.LockDir(fsys, "a/b/c")
		require.NoError(t, err, "nothing is locked")
		names, err := fsys.ReadDir("a/b/c")
		require.NoError(t, err)
		require.Empty(t, names)
		require.Equal(t, synced, fsys.dirs)
		require.NoError(t, unlock())
	}
}

func TestLockDirFailsWithTheDisk(t *testing.T) {
	broken := fmt.Errorf("broken")
	for _, op := range []logtest.Op{logtest.Read, logtest.Mkdir, logtest.SyncDir, logtest.Lock} {
		disk := logtest.NewDisk(vfs.NewMemFS())
		disk.FailNth(op, 1, broken)
		_, err := vfs.LockDir(disk, "a/b")
		require.ErrorIs(t, err, broken, "%b", op)
		require.Equal(t, op == logtest.SyncDir, errors.Is(err, vfs.ErrFailed), "what was not synced once may never be")
		unlock, err := vfs.LockDir(disk, "a/b")
		require.NoError(t, err)
		require.NoError(t, unlock())
	}
}

// osLocker returns the system's disk, which on some systems locks nothing.
func osLocker(t *testing.T) vfs.FS {
	if _, ok := vfs.OS().(vfs.Locker); !ok {
		t.Skip("no locks on " + runtime.GOOS)
	}
	return vfs.OS()
}

func TestTheLockFileNamesTheHolder(t *testing.T) {
	fsys, dir := osLocker(t), filepath.Join(t.TempDir(), "a", "b")
	unlock, err := vfs.LockDir(fsys, dir)
	require.NoError(t, err)
	name := filepath.Join(dir, "lock")
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	require.True(t, strings.HasPrefix(string(text), fmt.Sprintf("process %d", os.Getpid())), "%s", text)
	_, err = vfs.LockDir(fsys, dir)
	require.EqualError(t, err, fmt.Sprintf("log: directory %s is locked by %s; stop that one, or use another directory", dir, strings.TrimSpace(string(text))))

	info, err := os.Stat(name)
	require.NoError(t, err)
	if runtime.GOOS != "windows" {
		require.Equal(t, os.FileMode(0o600), info.Mode())
	}
	require.NoError(t, unlock())
	left, err := os.Stat(name)
	require.NoError(t, err, "it stays")
	require.True(t, os.SameFile(info, left))
	require.Zero(t, left.Size(), "and names nobody")
}

// A holder that nobody is named by is one that has just come.
func TestALockedDirectoryWhoseHolderIsNotKnown(t *testing.T) {
	fsys, dir := osLocker(t), t.TempDir()
	unlock, err := vfs.LockDir(fsys, dir)
	require.NoError(t, err)
	require.NoError(t, os.Truncate(filepath.Join(dir, "lock"), 0))
	_, err = vfs.LockDir(fsys, dir)
	require.EqualError(t, err, fmt.Sprintf("log: directory %s is locked by another holder; stop that one, or use another directory", dir))
	require.NoError(t, unlock())
}

// holderEnv makes the test binary a process that locks the directory it names, and
// keeps no unlock: the collector closes files that nobody refers to.
const holderEnv = "SAMSA_TEST_LOCK_DIR"

func TestMain(m *testing.M) {
	if dir := os.Getenv(holderEnv); dir != "" {
		_, err := vfs.LockDir(vfs.OS(), dir)
		for range 3 {
			runtime.GC()
			runtime.Gosched()
		}
		fmt.Println("locked:", err)
		_, _ = io.Copy(io.Discard, os.Stdin) // until it is killed, or the test is gone
		return
	}
	os.Exit(m.Run())
}

// otherProcess starts a process that locks dir, and returns what came of it.
func otherProcess(t *testing.T, dir string) (*exec.Cmd, string) {
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), holderEnv+"="+dir)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = in.Close()
		_ = cmd.Wait()
	})
	said, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	return cmd, strings.TrimSpace(strings.TrimPrefix(said, "locked: "))
}

func TestALockEndsWithItsProcess(t *testing.T) {
	fsys, dir := osLocker(t), t.TempDir()
	other, said := otherProcess(t, dir)
	require.Equal(t, "<nil>", said)
	_, err := vfs.LockDir(fsys, dir)
	require.ErrorIs(t, err, vfs.ErrLocked)
	require.ErrorContains(t, err, fmt.Sprintf("process %d", other.Process.Pid))

	require.NoError(t, other.Process.Kill())
	_ = other.Wait() // it was killed
	unlock, err := vfs.LockDir(fsys, dir)
	require.NoError(t, err)

	_, said = otherProcess(t, dir)
	require.Contains(t, said, fmt.Sprintf("is locked by process %d", os.Getpid()), "not by the one that was killed")
	require.NoError(t, unlock())
	_, said = otherProcess(t, dir)
	require.Equal(t, "<nil>", said)
}

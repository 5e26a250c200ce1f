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

// A dirSyncRecorder records the directories that are synced.
type dirSyncRecorder struct {
	vfs.FS
	syncedDirs []string
}

func (s *dirSyncRecorder) SyncDir(dir string) error {
	s.syncedDirs = append(s.syncedDirs, filepath.ToSlash(dir))
	return s.FS.SyncDir(dir)
}

func TestLockDirCreatesDirectoryDurably(t *testing.T) {
	fsys := &dirSyncRecorder{FS: vfs.NewMemFS()} // the wrapper hides Lock
	require.NoError(t, fsys.MkdirAll("a"))
	for _, synced := range [][]string{{".", "a", "a/b"}, {"a/b"}} { // the second call syncs in case the creator crashed
		fsys.syncedDirs = nil
		unlock, err := vfs.LockDir(fsys, "a/b/c")
		require.NoError(t, err, "an FS without locks is not an error")
		names, err := fsys.ReadDir("a/b/c")
		require.NoError(t, err)
		require.Empty(t, names)
		require.Equal(t, synced, fsys.syncedDirs)
		require.NoError(t, unlock())
	}
}

func TestLockDirReturnsDiskErrors(t *testing.T) {
	broken := fmt.Errorf("broken")
	for _, op := range []logtest.Op{logtest.Read, logtest.Mkdir, logtest.SyncDir, logtest.Lock} {
		disk := logtest.NewDisk(vfs.NewMemFS())
		disk.FailNth(op, 1, broken)
		_, err := vfs.LockDir(disk, "a/b")
		require.ErrorIs(t, err, broken, "%b", op)
		require.Equal(t, op == logtest.SyncDir, errors.Is(err, vfs.ErrFailed), "only a failed sync is permanent")
		unlock, err := vfs.LockDir(disk, "a/b")
		require.NoError(t, err)
		require.NoError(t, unlock())
	}
}

// osLocker returns the OS file system, or skips the test if it does not support locks.
func osLocker(t *testing.T) vfs.FS {
	if _, ok := vfs.OS().(vfs.Locker); !ok {
		t.Skip("no locks on " + runtime.GOOS)
	}
	return vfs.OS()
}

func TestLockFileIdentifiesHoldingProcess(t *testing.T) {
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
	require.NoError(t, err, "the lock file is not removed")
	require.True(t, os.SameFile(info, left))
	require.Zero(t, left.Size(), "the lock file is emptied")
}

// The lock file is empty between a holder's taking the lock and writing its name.
func TestLockErrorIsDescriptiveWhenHolderIsUnknown(t *testing.T) {
	fsys, dir := osLocker(t), t.TempDir()
	unlock, err := vfs.LockDir(fsys, dir)
	require.NoError(t, err)
	require.NoError(t, os.Truncate(filepath.Join(dir, "lock"), 0))
	_, err = vfs.LockDir(fsys, dir)
	require.EqualError(t, err, fmt.Sprintf("log: directory %s is locked by another holder; stop that one, or use another directory", dir))
	require.NoError(t, unlock())
}

// lockHolderDirEnv makes the test binary lock the named directory instead of running tests. It
// drops the unlock function and runs the garbage collector, which must not release the lock.
const lockHolderDirEnv = "SAMSA_TEST_LOCK_DIR"

func TestMain(m *testing.M) {
	if dir := os.Getenv(lockHolderDirEnv); dir != "" {
		_, err := vfs.LockDir(vfs.OS(), dir)
		for range 3 {
			runtime.GC()
			runtime.Gosched()
		}
		fmt.Println("locked:", err)
		_, _ = io.Copy(io.Discard, os.Stdin) // wait until this process is killed or the parent exits
		return
	}
	os.Exit(m.Run())
}

// lockInSubprocess starts a process that tries to lock dir, and returns it with the error that it
// printed.
func lockInSubprocess(t *testing.T, dir string) (*exec.Cmd, string) {
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), lockHolderDirEnv+"="+dir)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = in.Close()
		_ = cmd.Wait()
	})
	output, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	return cmd, strings.TrimSpace(strings.TrimPrefix(output, "locked: "))
}

func TestLockIsReleasedWhenProcessExits(t *testing.T) {
	fsys, dir := osLocker(t), t.TempDir()
	other, output := lockInSubprocess(t, dir)
	require.Equal(t, "<nil>", output)
	_, err := vfs.LockDir(fsys, dir)
	require.ErrorIs(t, err, vfs.ErrLocked)
	require.ErrorContains(t, err, fmt.Sprintf("process %d", other.Process.Pid))

	require.NoError(t, other.Process.Kill())
	_ = other.Wait() // the error only reports the kill
	unlock, err := vfs.LockDir(fsys, dir)
	require.NoError(t, err)

	_, output = lockInSubprocess(t, dir)
	require.Contains(t, output, fmt.Sprintf("is locked by process %d", os.Getpid()), "the killed holder is not named")
	require.NoError(t, unlock())
	_, output = lockInSubprocess(t, dir)
	require.Equal(t, "<nil>", output)
}

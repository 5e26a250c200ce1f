package logtest_test

import (
	"errors"
	"io"
	"io/fs"
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

func TestAllFileSystemsSatisfyFSContract(t *testing.T) {
	for name, open := range map[string]func(t *testing.T) (log.FS, string){
		"OS":              func(t *testing.T) (log.FS, string) { return log.OS(), t.TempDir() },
		"MemFS":           func(*testing.T) (log.FS, string) { return log.NewMemFS(), "data" },
		"Disk over MemFS": func(*testing.T) (log.FS, string) { return logtest.NewDisk(log.NewMemFS()), "/data" },
		"Disk over OS":    func(t *testing.T) (log.FS, string) { return logtest.NewDisk(log.OS()), t.TempDir() },
	} {
		t.Run(name, func(t *testing.T) { logtest.RunFS(t, open) })
	}
}

func createFile(t *testing.T, d log.FS, name, contents string, sync bool) log.File {
	f, err := d.Create(name)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte(contents), 0)
	require.NoError(t, err)
	if sync {
		require.NoError(t, f.Sync())
	}
	return f
}

func readContents(t *testing.T, d log.FS, name string) string {
	f, err := d.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "(none)"
	}
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	b := make([]byte, size)
	if _, err := f.ReadAt(b, 0); !errors.Is(err, io.EOF) {
		require.NoError(t, err)
	}
	require.NoError(t, f.Close())
	return string(b)
}

func newDisk(t *testing.T) *logtest.Disk {
	d := logtest.NewDisk(log.NewMemFS())
	require.NoError(t, d.MkdirAll("d"))
	require.NoError(t, d.SyncDir("."))
	return d
}

// A directory whose own entry was not synced is lost with all of its contents, even if those were
// synced.
func TestPowerFailDropsUnsyncedDirectories(t *testing.T) {
	for _, named := range []bool{false, true} {
		d := logtest.NewDisk(log.NewMemFS())
		require.NoError(t, d.MkdirAll("a"))
		require.NoError(t, d.SyncDir("."))
		require.NoError(t, d.MkdirAll("a/b/c"))
		f, err := d.Create("a/b/c/f")
		require.NoError(t, err)
		require.NoError(t, errors.Join(f.Sync(), f.Close(), d.SyncDir("a/b/c"), d.SyncDir("a/b")))
		if named {
			require.NoError(t, d.SyncDir("a"))
		}
		copied, err := d.Clone("a", log.NewMemFS())
		require.NoError(t, err)
		for _, d := range []*logtest.Disk{d, copied} {
			require.NoError(t, d.PowerFail(nil))
			names, err := d.ReadDir("a/b/c")
			if !named {
				require.ErrorIs(t, err, fs.ErrNotExist)
				names, err = d.ReadDir("a")
				require.NoError(t, err)
				require.Empty(t, names)
				require.Zero(t, d.Used())
				continue
			}
			require.NoError(t, err)
			require.Equal(t, []string{"f"}, names)
		}
	}
}

func TestPowerFailDiscardsUnsyncedChanges(t *testing.T) {
	d := newDisk(t)
	a := createFile(t, d, "d/a", "old", true)
	createFile(t, d, "d/gone", "x", true)
	require.NoError(t, d.SyncDir("d"))
	createFile(t, d, "d/unnamed", "x", true)
	_, err := a.WriteAt([]byte("newer"), 1)
	require.NoError(t, err)
	require.NoError(t, d.Remove("d/gone"))
	require.NoError(t, d.PowerFail(nil))
	require.Equal(t, "old", readContents(t, d, "d/a"))
	require.Equal(t, "x", readContents(t, d, "d/gone"))
	require.Equal(t, "(none)", readContents(t, d, "d/unnamed"))
	_, err = a.WriteAt([]byte("zombie"), 0)
	require.ErrorIs(t, err, logtest.ErrCrashed)
}

func TestPowerFailKeepsRenameAtomic(t *testing.T) {
	for seed := range int64(50) {
		d := newDisk(t)
		createFile(t, d, "d/a", "old", true)
		require.NoError(t, d.SyncDir("d"))
		createFile(t, d, "d/a.tmp", "new", true)
		require.NoError(t, d.Rename("d/a.tmp", "d/a"))
		require.NoError(t, d.PowerFail(rand.New(rand.NewSource(seed))))
		require.Contains(t, []string{"old", "new"}, readContents(t, d, "d/a"), "seed %d", seed)
	}
}

func TestPowerFailKeepsRandomSubsetOfWrites(t *testing.T) {
	seen := map[string]bool{}
	for seed := range int64(200) {
		d := newDisk(t)
		f := createFile(t, d, "d/a", "", true)
		require.NoError(t, d.SyncDir("d"))
		_, err := f.WriteAt(make([]byte, 512), 0)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("x"), 600)
		require.NoError(t, err)
		require.NoError(t, d.PowerFail(rand.New(rand.NewSource(seed))))
		c := readContents(t, d, "d/a")
		switch {
		case c == "":
			seen["none"] = true
		case c[len(c)-1] == 'x':
			seen["all"] = true
		default:
			seen["hole"] = true
		}
	}
	require.Len(t, seen, 3)
}

func TestSyncCoversOnlyEarlierWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		f := createFile(t, d, "d/a", "one", true)
		require.NoError(t, d.SyncDir("d"))
		d.Delay(time.Second)
		_, err := f.WriteAt([]byte("two"), 0)
		require.NoError(t, err)
		began := time.Now()
		done := make(chan error)
		go func() { done <- f.Sync() }()
		synctest.Wait()
		_, err = f.WriteAt([]byte("three"), 0)
		require.NoError(t, err)
		require.NoError(t, <-done)
		require.Equal(t, time.Second, time.Since(began))
		require.NoError(t, d.PowerFail(nil))
		require.Equal(t, "two", readContents(t, d, "d/a"))
	})
}

func TestProcessDeathReleasesLocks(t *testing.T) {
	broken := errors.New("broken")
	for name, kill := range map[string]func(d *logtest.Disk) error{
		"Fail":      func(d *logtest.Disk) error { d.Fail(broken); return nil },
		"PowerFail": func(d *logtest.Disk) error { return d.PowerFail(nil) },
		"Crash": func(d *logtest.Disk) error {
			d.Crash(1)
			require.ErrorIs(t, d.SyncDir("d"), logtest.ErrCrashed)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			under := log.NewMemFS()
			d := logtest.NewDisk(under)
			require.NoError(t, d.MkdirAll("d"))
			require.NoError(t, d.SyncDir("."))
			dead, err := d.Lock("d")
			require.NoError(t, err)
			_, err = under.Lock("d")
			require.ErrorIs(t, err, log.ErrLocked, "the lock is taken on the underlying FS")

			require.NoError(t, kill(d))
			free, err := under.Lock("d")
			require.NoError(t, err, "the lock is released before Revive")
			require.NoError(t, free())
			d.Revive()
			unlock, err := d.Lock("d")
			require.NoError(t, err)
			require.NoError(t, dead(), "a late unlock by the dead process is harmless")
			_, err = d.Lock("d")
			require.ErrorIs(t, err, log.ErrLocked)
			require.NoError(t, unlock())
		})
	}
}

func TestLockReturnsInjectedErrorsAndIsNoOpIfUnsupported(t *testing.T) {
	d := newDisk(t)
	broken := errors.New("broken")
	d.FailNth(logtest.Lock, 1, broken)
	_, err := d.Lock("d")
	require.ErrorIs(t, err, broken)
	d.Fail(broken)
	_, err = d.Lock("d")
	require.ErrorIs(t, err, broken)
	d.Revive()
	unlock, err := d.Lock("d")
	require.NoError(t, err)
	require.NoError(t, unlock())

	d = logtest.NewDisk(struct{ log.FS }{log.NewMemFS()}) // hides the Lock method
	for range 2 {
		unlock, err := d.Lock("d")
		require.NoError(t, err)
		require.NoError(t, unlock())
	}
}

func TestInjectedErrorsBitFlipsAndCrashesTakeEffect(t *testing.T) {
	d := newDisk(t)
	f := createFile(t, d, "d/a", "one", true)
	broken := errors.New("broken")
	d.FailNth(logtest.Sync, 2, broken)
	require.NoError(t, f.Sync())
	require.ErrorIs(t, f.Sync(), broken)
	require.NoError(t, f.Sync())

	d.Fail(broken)
	_, err := d.Open("d/a")
	require.ErrorIs(t, err, broken)
	require.ErrorIs(t, f.Sync(), broken)
	d.Revive()
	require.Error(t, f.Sync(), "a handle of a dead process must stay unusable")
	require.Equal(t, "one", readContents(t, d, "d/a"))

	require.NoError(t, d.FlipBit("d/a", 0, 1))
	require.Equal(t, "mne", readContents(t, d, "d/a"))

	g := createFile(t, d, "d/b", "", true)
	d.Crash(1)
	_, err = g.WriteAt([]byte("halfhalf"), 0)
	require.ErrorIs(t, err, logtest.ErrCrashed)
	d.Revive()
	require.Equal(t, "half", readContents(t, d, "d/b"))
}

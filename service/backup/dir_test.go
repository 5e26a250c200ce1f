package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

// Package storetest runs the conformance suite on Dir.

// A syncTracker models a power loss: it knows which directory entries and file contents have been
// synced. log/logtest cannot do that here, because its disk has no hard links.
type syncTracker struct {
	parent   string
	entries  map[string][]string // by directory, as of its last sync
	contents []fs.FileInfo
	dirSyncs int
}

var errProcessDied = errors.New("the process died")

func newSyncTracker(t *testing.T) *syncTracker {
	return &syncTracker{parent: t.TempDir(), entries: make(map[string][]string)}
}

// process returns a new store on the tracked disk, which panics with errProcessDied at the n-th link
// or sync. If n is 0, it never does.
func (s *syncTracker) process(n int) *dirStore {
	step := func() {
		if n--; n == 0 {
			panic(errProcessDied)
		}
	}
	d := Dir(filepath.Join(s.parent, "archive")).(*dirStore)
	d.link = func(from, to string) error { step(); return os.Link(from, to) }
	d.syncFile = func(f *os.File) error {
		step()
		info, err := f.Stat()
		s.contents = append(s.contents, info)
		return err
	}
	d.syncDir = func(dir string) (err error) {
		step()
		s.dirSyncs++
		s.entries[dir], err = readDirNames(dir)
		return err
	}
	return d
}

// survives reports whether an object would exist, with its contents, after a power loss.
func (s *syncTracker) survives(name string) bool {
	file := filepath.Join(s.parent, "archive", name)
	for path := file; path != s.parent; path = filepath.Dir(path) {
		if !slices.Contains(s.entries[filepath.Dir(path)], filepath.Base(path)) {
			return false
		}
	}
	info, err := os.Stat(file)
	return err != nil || slices.ContainsFunc(s.contents, func(synced fs.FileInfo) bool { return os.SameFile(info, synced) && synced.Size() == info.Size() })
}

func processDies(f func()) (died bool) {
	defer func() {
		if r := recover(); r != nil && r != errProcessDied {
			panic(r)
		} else {
			died = r != nil
		}
	}()
	f()
	return false
}

func listDirStore(t testing.TB, store Store, dir string) (names []string, err error) {
	for o, err := range store.List(t.Context(), dir, "") {
		if err != nil {
			return nil, err
		}
		names = append(names, o.Name)
	}
	return names, nil
}

func TestDirReportsOnlyDurableObjectsAfterWriterDies(t *testing.T) {
	const name = "points/1"
	for observer, seesObject := range map[string]func(*dirStore) bool{
		"Create": func(d *dirStore) bool {
			err := d.Create(t.Context(), name, []byte("second"))
			return err == nil || errors.Is(err, fs.ErrExist)
		},
		"Read": func(d *dirStore) bool {
			_, err := d.Read(t.Context(), name, 0, nil)
			return err == nil
		},
		"List": func(d *dirStore) bool {
			names, _ := listDirStore(t, d, "points")
			return len(names) > 0
		},
		"Read after the cleanup": func(d *dirStore) bool {
			d.removeAbandoned(time.Now().Add(2 * tempFileMaxAge))
			_, err := d.Read(t.Context(), name, 0, nil)
			return err == nil
		},
	} {
		for step, died := 1, true; died; step++ {
			disk := newSyncTracker(t)
			died = processDies(func() { require.NoError(t, disk.process(step).Create(t.Context(), name, []byte("first"))) })
			require.True(t, died || disk.survives(name), "Create returned before the object was durable")
			seen := seesObject(disk.process(0))
			require.True(t, seen || died)
			require.True(t, !seen || disk.survives(name), "%s relies on an object that is not durable, after a death at step %d", observer, step)
		}
	}
}

func TestDirSyncsOncePerChangeAndNotForReads(t *testing.T) {
	disk := newSyncTracker(t)
	d := disk.process(0)
	require.NoError(t, d.Create(t.Context(), "points/1", nil))
	disk.dirSyncs = 0
	require.NoError(t, d.Create(t.Context(), "points/2", nil))
	_, readErr := d.Read(t.Context(), "points/2", 0, nil)
	_, listErr := listDirStore(t, d, "points")
	require.NoError(t, errors.Join(readErr, listErr, d.Delete(t.Context(), "points/1")))
	require.False(t, disk.survives("points/1"))
	require.Equal(t, 2, disk.dirSyncs)
}

func TestDirCreateFailsIfSyncFails(t *testing.T) {
	d := newSyncTracker(t).process(0)
	require.NoError(t, d.Create(t.Context(), "data/1", nil))
	d.syncDir = func(string) error { return syscall.EIO }
	require.ErrorIs(t, d.Create(t.Context(), "data/2", nil), syscall.EIO)
	_, err := d.Read(t.Context(), "data/2", 0, nil)
	require.ErrorIs(t, err, syscall.EIO)

	d.syncFile = func(*os.File) error { return syscall.ENOSPC }
	require.ErrorIs(t, d.Create(t.Context(), "data/3", nil), syscall.ENOSPC)
	require.NoFileExists(t, d.path("data/3"))
	temps, _ := readDirNames(d.path(tempDirName))
	require.Len(t, temps, 1, "only that of data/2 stays")
}

func TestDirWithoutVolumeDoesNotLookEmpty(t *testing.T) {
	base := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(base, "file"), nil, 0o600))
	paths := []string{"", filepath.Join(base, "unmounted", "archive"), filepath.Join(base, "file"), filepath.Join(base, "file", "archive")}
	if link := filepath.Join(base, "link"); os.Symlink(filepath.Join(base, "unmounted"), link) == nil {
		paths = append(paths, link, filepath.Join(link, "archive"))
	}
	for _, path := range paths {
		d := Dir(path)
		_, readErr := d.Read(t.Context(), "points/1", 0, nil)
		_, listErr := listDirStore(t, d, "points")
		for _, err := range []error{readErr, listErr, d.Create(t.Context(), "points/1", nil), d.Delete(t.Context(), "points/1")} {
			require.Error(t, err, path)
			require.NotErrorIs(t, err, fs.ErrNotExist, path)
			require.NotErrorIs(t, err, fs.ErrExist, path)
		}
	}
	require.NoDirExists(t, filepath.Join(base, "unmounted"))
}

func TestDirIsCreatedPrivatelyAndOnlyByCreate(t *testing.T) {
	d := newSyncTracker(t).process(0)
	_, err := d.Read(t.Context(), "points/1", 0, nil)
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = listDirStore(t, d, "points")
	require.NoError(t, errors.Join(err, d.Delete(t.Context(), "points/1")))
	for _, name := range []string{"../escape", "points/../../escape", "points", "points/", "Points/1", tempDirName + "/1"} {
		require.ErrorContains(t, d.Create(t.Context(), name, nil), "invalid object name")
	}
	require.NoDirExists(t, d.root)

	require.NoError(t, d.Create(t.Context(), "points/1", nil))
	for _, name := range []string{"", "points", "points/1", tempDirName} {
		info, err := os.Stat(d.path(name))
		require.NoError(t, err)
		require.True(t, info.Mode()&0o077 == 0 || runtime.GOOS == "windows", "%q has mode %v", name, info.Mode())
	}
}

func TestDirIgnoresForeignFilesAndRemovesAbandonedOnes(t *testing.T) {
	d := newSyncTracker(t).process(0)
	require.NoError(t, d.Create(t.Context(), "data/1", nil))
	require.NoError(t, os.Mkdir(d.path("data/subdirectory"), 0o700))
	now := time.Now()
	for name, age := range map[string]time.Duration{
		"data/.nfs0001": 0, "data/1.bak": 0, "_tmp/data.2.ACTIVE": 0, "_tmp/data.3.OLD": 2 * tempFileMaxAge, "_tmp/notes.txt": 2 * tempFileMaxAge,
	} {
		require.NoError(t, os.WriteFile(d.path(name), nil, 0o600))
		require.NoError(t, os.Chtimes(d.path(name), now, now.Add(-age)))
	}
	require.NoError(t, d.Create(t.Context(), "data/4", nil))
	names, err := listDirStore(t, d, "data")
	require.NoError(t, err)
	require.Equal(t, []string{"data/1", "data/4"}, names)
	temps, _ := readDirNames(d.path(tempDirName))
	require.ElementsMatch(t, []string{"data.2.ACTIVE", "notes.txt"}, temps)
}

func TestDirRecognizesOwnLinkAfterLostNFSResponse(t *testing.T) {
	d := newSyncTracker(t).process(0)
	d.link = func(from, to string) error {
		_ = os.Link(from, to)
		return os.Link(from, to)
	}
	require.NoError(t, d.Create(t.Context(), "points/1", nil))
	require.ErrorIs(t, d.Create(t.Context(), "points/1", nil), fs.ErrExist)
}

func TestDirExplainsMissingHardLinks(t *testing.T) {
	d := newSyncTracker(t).process(0)
	for _, errno := range []syscall.Errno{1, syscall.ENOTSUP, syscall.ENOSYS} {
		d.link = func(from, to string) error { return &os.LinkError{Op: "link", Old: from, New: to, Err: errno} }
		err := d.Create(t.Context(), "points/1", nil)
		require.ErrorIs(t, err, errors.ErrUnsupported)
		require.ErrorContains(t, err, "has no hard links")
	}
}

// BenchmarkDirCreate compares four uploads at once, as a backup makes them, with one file
// that is synced at the end.
func BenchmarkDirCreate(b *testing.B) {
	data := make([]byte, 8<<20)
	b.Run("store", func(b *testing.B) {
		d := Dir(b.TempDir())
		b.SetBytes(int64(len(data)))
		var uploads errgroup.Group
		uploads.SetLimit(4)
		for i := range b.N {
			uploads.Go(func() error { return d.Create(b.Context(), fmt.Sprint("data/", i), data) })
		}
		require.NoError(b, uploads.Wait())
	})
	b.Run("file", func(b *testing.B) {
		f, err := os.Create(filepath.Join(b.TempDir(), "file"))
		require.NoError(b, err)
		defer f.Close()
		b.SetBytes(int64(len(data)))
		for range b.N {
			_, err := f.Write(data)
			require.NoError(b, err)
		}
		require.NoError(b, f.Sync())
	})
}

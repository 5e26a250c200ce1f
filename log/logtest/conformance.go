package logtest

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/samsalog/samsa/log"
)

// RunFS tests that an FS satisfies the contract of [log.FS], except for the guarantees about
// crashes. If the FS is a [log.Locker], RunFS tests locking too. It calls open for each subtest,
// which must return an empty FS and the directory on it to work in.
func RunFS(t *testing.T, open func(t *testing.T) (fsys log.FS, dir string)) {
	for _, c := range []struct {
		name string
		run  func(f fsTester)
	}{
		{"a missing name yields ErrNotExist", fsTester.testNotExist},
		{"reads return written data and zeros for holes", fsTester.testWrite},
		{"truncate shrinks a file or extends it with zeros", fsTester.testTruncate},
		{"create truncates an existing file", fsTester.testCreateTruncates},
		{"rename replaces the target and keeps open handles valid", fsTester.testRename},
		{"a removed file stays readable through open handles", fsTester.testRemove},
		{"a reused name refers to a new file", fsTester.testNameReuse},
		{"handles of one file see each other's writes", fsTester.testSharedHandles},
		{"concurrent reads see completed writes", fsTester.testConcurrentReads},
		{"a directory is listed in order and removable only if empty", fsTester.testDirectory},
		{"files and directories are not interchangeable", fsTester.testFileTypeMismatch},
		{"negative offsets and sizes are rejected", fsTester.testNegativeOffsets},
		{"calls on a closed file fail", fsTester.testClosedFile},
		{"a directory lock is exclusive until released", fsTester.testLock},
		{"exactly one concurrent lock attempt succeeds", fsTester.testConcurrentLock},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys, dir := open(t)
			f := fsTester{t, fsys, filepath.Join(dir, "a", "b")}
			f.requireNoError(fsys.MkdirAll(f.dir))
			f.requireNoError(fsys.MkdirAll(f.dir))
			c.run(f)
		})
	}
}

// An fsTester holds the state of one subtest of RunFS.
type fsTester struct {
	*testing.T
	fsys log.FS
	dir  string
}

func (f fsTester) path(name string) string { return filepath.Join(f.dir, name) }

func (f fsTester) requireNoError(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// createFile creates and syncs a file with the given contents, and returns it open.
func (f fsTester) createFile(name, contents string) log.File {
	f.Helper()
	file, err := f.fsys.Create(f.path(name))
	f.requireNoError(err)
	n, err := file.WriteAt([]byte(contents), 0)
	f.requireNoError(err)
	if n != len(contents) {
		f.Fatalf("wrote %d bytes of %d", n, len(contents))
	}
	f.requireNoError(file.Sync())
	f.requireNoError(f.fsys.SyncDir(f.dir))
	return file
}

func (f fsTester) checkContents(file log.File, want string) {
	f.Helper()
	size, err := file.Size()
	f.requireNoError(err)
	got := make([]byte, size)
	if _, err := file.ReadAt(got, 0); err != nil && !errors.Is(err, io.EOF) {
		f.Fatal(err)
	}
	if string(got) != want {
		f.Fatalf("the file holds %q; want %q", got, want)
	}
}

func (f fsTester) openAndCheck(name, want string) {
	f.Helper()
	file, err := f.fsys.Open(f.path(name))
	f.requireNoError(err)
	f.checkContents(file, want)
	f.requireNoError(file.Close())
}

func (f fsTester) testNotExist() {
	_, openErr := f.fsys.Open(f.path("none"))
	_, dirErr := f.fsys.ReadDir(f.path("none"))
	_, createErr := f.fsys.Create(f.path("none/file"))
	for call, err := range map[string]error{
		"Open": openErr, "ReadDir": dirErr, "Create": createErr,
		"Remove": f.fsys.Remove(f.path("none")),
		"Rename": f.fsys.Rename(f.path("none"), f.path("other")),
	} {
		if !errors.Is(err, fs.ErrNotExist) {
			f.Errorf("%s returns %v; want fs.ErrNotExist", call, err)
		}
	}
}

func (f fsTester) testWrite() {
	file := f.createFile("x", "hello")
	defer file.Close()
	_, err := file.WriteAt([]byte("!"), 7)
	f.requireNoError(err)
	f.checkContents(file, "hello\x00\x00!")
	f.openAndCheck("x", "hello\x00\x00!")
	_, err = file.WriteAt(nil, 1000)
	f.requireNoError(err)
	f.checkContents(file, "hello\x00\x00!")
	b := make([]byte, 4)
	if n, err := file.ReadAt(b, 6); n != 2 || !errors.Is(err, io.EOF) {
		f.Errorf("a read across the end returns %d, %v; want 2, EOF", n, err)
	}
	if n, err := file.ReadAt(b, 100); n != 0 || !errors.Is(err, io.EOF) {
		f.Errorf("a read beyond the end returns %d, %v; want 0, EOF", n, err)
	}
	const far = 200_000
	_, err = file.WriteAt([]byte("z"), far)
	f.requireNoError(err)
	if _, err = file.ReadAt(b, far-3); err != nil || string(b) != "\x00\x00\x00z" {
		f.Errorf("reading back a write far beyond the end returns %q, %v", b, err)
	}
}

func (f fsTester) testTruncate() {
	file := f.createFile("x", "hello")
	defer file.Close()
	f.requireNoError(file.Truncate(2))
	f.checkContents(file, "he")
	f.requireNoError(file.Truncate(6))
	f.checkContents(file, "he\x00\x00\x00\x00")
}

func (f fsTester) testCreateTruncates() {
	f.requireNoError(f.createFile("x", "hello").Close())
	f.requireNoError(f.createFile("x", "ho").Close())
	f.openAndCheck("x", "ho")
}

func (f fsTester) testRename() {
	one, two := f.createFile("one", "1"), f.createFile("two", "2")
	f.requireNoError(f.fsys.Rename(f.path("one"), f.path("two")))
	f.requireNoError(f.fsys.SyncDir(f.dir))
	f.openAndCheck("two", "1")
	f.checkContents(one, "1")
	f.checkContents(two, "2")
	_, err := two.WriteAt([]byte("X"), 0)
	f.requireNoError(err)
	_, err = one.WriteAt([]byte("!"), 1)
	f.requireNoError(err)
	f.checkContents(two, "X")
	f.openAndCheck("two", "1!")
	f.requireNoError(f.fsys.Rename(f.path("two"), f.path("two")))
	f.openAndCheck("two", "1!")
	f.requireNoError(one.Close())
	f.requireNoError(two.Close())
	names, err := f.fsys.ReadDir(f.dir)
	f.requireNoError(err)
	if !slices.Equal(names, []string{"two"}) {
		f.Errorf("the directory holds %q", names)
	}
}

func (f fsTester) testRemove() {
	file := f.createFile("x", "hello")
	f.requireNoError(f.fsys.Remove(f.path("x")))
	if _, err := f.fsys.Open(f.path("x")); !errors.Is(err, fs.ErrNotExist) {
		f.Errorf("opening it returns %v; want fs.ErrNotExist", err)
	}
	f.checkContents(file, "hello")
	f.requireNoError(file.Close())
}

func (f fsTester) testDirectory() {
	for _, name := range []string{"c", "a", "b"} {
		f.requireNoError(f.createFile(name, name).Close())
	}
	f.requireNoError(f.fsys.MkdirAll(f.path("aa")))
	names, err := f.fsys.ReadDir(f.dir)
	f.requireNoError(err)
	if want := []string{"a", "aa", "b", "c"}; !slices.Equal(names, want) {
		f.Errorf("the directory holds %q; want %q", names, want)
	}
	if err := f.fsys.Remove(f.dir); err == nil {
		f.Error("a directory with files in it was removed")
	}
	f.openAndCheck("c", "c")
	f.requireNoError(f.fsys.Remove(f.path("aa")))
	for _, name := range []string{"c", "a", "b"} {
		f.requireNoError(f.fsys.Remove(f.path(name)))
	}
	f.requireNoError(f.fsys.Remove(f.dir))
	if _, err := f.fsys.ReadDir(f.dir); !errors.Is(err, fs.ErrNotExist) {
		f.Errorf("the directory is gone, and listing it returns %v; want fs.ErrNotExist", err)
	}
}

func (f fsTester) testClosedFile() {
	file := f.createFile("x", "hello")
	f.requireNoError(file.Close())
	_, read := file.ReadAt(make([]byte, 1), 0)
	_, write := file.WriteAt([]byte("x"), 0)
	_, size := file.Size()
	for call, err := range map[string]error{
		"ReadAt": read, "WriteAt": write, "Sync": file.Sync(), "Truncate": file.Truncate(0), "Size": size, "Close": file.Close(),
	} {
		if err == nil {
			f.Errorf("%s of a closed file succeeds", call)
		}
	}
}

// testNameReuse checks that an open file is unaffected when its name is reused for a new file.
func (f fsTester) testNameReuse() {
	old := f.createFile("x", "old")
	f.requireNoError(f.fsys.Remove(f.path("x")))
	fresh := f.createFile("x", "new")
	_, err := old.WriteAt([]byte("OLD"), 0)
	f.requireNoError(err)
	f.requireNoError(old.Sync())
	f.checkContents(old, "OLD")
	f.checkContents(fresh, "new")
	f.openAndCheck("x", "new")
	f.requireNoError(old.Close())
	f.requireNoError(fresh.Close())
}

func (f fsTester) testSharedHandles() {
	one := f.createFile("x", "hello")
	two, err := f.fsys.Open(f.path("x"))
	f.requireNoError(err)
	_, err = one.WriteAt([]byte("J"), 0)
	f.requireNoError(err)
	f.checkContents(two, "Jello")
	f.requireNoError(two.Truncate(2))
	f.checkContents(one, "Je")
	f.requireNoError(one.Close())
	f.checkContents(two, "Je")
	f.requireNoError(f.createFile("x", "").Close()) // truncates the existing file
	f.checkContents(two, "")
	f.requireNoError(two.Close())
}

// testConcurrentReads checks that readers see every completed write while a writer appends
// consecutive numbers.
func (f fsTester) testConcurrentReads() {
	const numbers, width = 3000, 8
	file := f.createFile("x", "")
	defer file.Close()
	var written atomic.Int64
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			buf := make([]byte, 64*width)
			for at := int64(0); at < numbers; {
				n := min(written.Load()-at, 64)
				if n == 0 {
					runtime.Gosched()
					continue
				}
				if _, err := file.ReadAt(buf[:n*width], at*width); err != nil {
					f.Errorf("reading number %d of %d: %v", at, written.Load(), err)
					return
				}
				for i := range n {
					if got := binary.BigEndian.Uint64(buf[i*width:]); got != uint64(at+i) {
						f.Errorf("number %d is %d", at+i, got)
						return
					}
				}
				at += n
			}
		})
	}
	for i := range int64(numbers) {
		_, err := file.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(i)), i*width)
		if err != nil {
			f.Error(err)
		}
		if i%500 == 0 {
			if err := file.Sync(); err != nil {
				f.Error(err)
			}
		}
		written.Store(i + 1)
	}
	wg.Wait()
}

func (f fsTester) testFileTypeMismatch() {
	f.requireNoError(f.fsys.MkdirAll(f.path("dir")))
	f.requireNoError(f.createFile("file", "hello").Close())
	_, createErr := f.fsys.Create(f.path("dir"))
	_, openErr := f.fsys.Open(f.path("dir"))
	_, listErr := f.fsys.ReadDir(f.path("file"))
	for call, err := range map[string]error{
		"Create of a directory": createErr, "Open of a directory": openErr, "ReadDir of a file": listErr,
		"MkdirAll of a file":      f.fsys.MkdirAll(f.path("file")),
		"MkdirAll below a file":   f.fsys.MkdirAll(f.path("file/dir")),
		"Rename over a directory": f.fsys.Rename(f.path("file"), f.path("dir")),
	} {
		if err == nil {
			f.Errorf("%s succeeds", call)
		}
	}
	f.openAndCheck("file", "hello")
	if err := f.fsys.SyncDir(f.path("none")); runtime.GOOS != "windows" && !errors.Is(err, fs.ErrNotExist) {
		f.Errorf("SyncDir of a missing directory returns %v; want fs.ErrNotExist", err)
	}
}

func (f fsTester) testNegativeOffsets() {
	file := f.createFile("x", "hello")
	defer file.Close()
	_, read := file.ReadAt(make([]byte, 1), -1)
	_, write := file.WriteAt([]byte("x"), -1)
	for call, err := range map[string]error{"ReadAt": read, "WriteAt": write, "Truncate": file.Truncate(-1)} {
		if err == nil {
			f.Errorf("%s with a negative argument succeeds", call)
		}
	}
	f.checkContents(file, "hello")
}

func (f fsTester) lockerOrSkip() log.Locker {
	locker, ok := f.fsys.(log.Locker)
	if !ok {
		f.Skip("the FS does not implement log.Locker")
	}
	return locker
}

// checkLocked checks that locking dir fails with a LockedError.
func (f fsTester) checkLocked(locker log.Locker, dir string) {
	f.Helper()
	unlock, err := locker.Lock(dir)
	if !errors.Is(err, log.ErrLocked) || unlock != nil {
		f.Fatalf("locking a locked directory returns %v; want log.ErrLocked", err)
	}
	if held, ok := errors.AsType[*log.LockedError](err); !ok || held.Dir != dir || held.Holder == "" {
		f.Errorf("the error is %#v; want a log.LockedError that names the directory and its holder", err)
	}
}

func (f fsTester) testLock() {
	locker := f.lockerOrSkip()
	if _, err := locker.Lock(f.path("none")); !errors.Is(err, fs.ErrNotExist) {
		f.Errorf("locking a directory that is not there returns %v; want fs.ErrNotExist", err)
	}
	f.requireNoError(f.createFile("x", "hello").Close())
	first, err := locker.Lock(f.dir)
	f.requireNoError(err)
	f.checkLocked(locker, f.dir)
	f.checkLocked(locker, f.dir+string(filepath.Separator)+".") // another path to the same directory

	f.openAndCheck("x", "hello") // the lock is advisory
	f.requireNoError(f.createFile("y", "new").Close())
	f.requireNoError(f.fsys.MkdirAll(f.path("other")))
	other, err := locker.Lock(f.path("other"))
	f.requireNoError(err)

	f.requireNoError(first())
	second, err := locker.Lock(f.dir)
	f.requireNoError(err)
	f.requireNoError(first()) // a repeated unlock must not release the new holder's lock
	f.checkLocked(locker, f.dir)
	f.checkLocked(locker, f.path("other"))
	f.requireNoError(other())
	f.requireNoError(second())
	again, err := locker.Lock(f.dir)
	f.requireNoError(err)
	f.requireNoError(again())
}

func (f fsTester) testConcurrentLock() {
	locker := f.lockerOrSkip()
	for range 20 {
		var got atomic.Int32
		var begin, tried, done sync.WaitGroup
		begin.Add(1)
		for range 4 {
			tried.Add(1)
			done.Go(func() {
				begin.Wait()
				unlock, err := locker.Lock(f.dir)
				tried.Done()
				switch {
				case err == nil:
					got.Add(1)
					tried.Wait() // hold the lock until every goroutine has tried
					err = unlock()
				case errors.Is(err, log.ErrLocked):
					err = nil
				}
				if err != nil {
					f.Error(err)
				}
			})
		}
		begin.Done()
		done.Wait()
		if n := got.Load(); n != 1 {
			f.Fatalf("%d of 4 got the lock", n)
		}
	}
}

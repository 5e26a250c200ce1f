package logtest

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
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
			f.must(fsys.MkdirAll(f.dir))
			f.must(fsys.MkdirAll(f.dir))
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

func (f fsTester) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// createFile creates and syncs a file with the given contents, and returns it open.
func (f fsTester) createFile(name, contents string) log.File {
	f.Helper()
	file, err := f.fsys.Create(f.path(name))
	f.must(err)
	n, err := file.WriteAt([]byte(contents), 0)
	f.must(err)
	if n != len(contents) {
		f.Fatalf("wrote %d bytes of %d", n, len(contents))
	}
	f.must(file.Sync())
	f.must(f.fsys.SyncDir(f.dir))
	return file
}

func (f fsTester) checkContents(file log.File, want string) {
	f.Helper()
	size, err := file.Size()
	f.must(err)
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
	f.must(err)
	f.checkContents(file, want)
	f.must(file.Close())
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
	f.must(err)
	f.checkContents(file, "hello\x00\x00!")
	f.openAndCheck("x", "hello\x00\x00!")
	_, err = file.WriteAt(nil, 1000)
	f.must(err)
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
	f.must(err)
	if _, err = file.ReadAt(b, far-3); err != nil || string(b) != "\x00\x00\x00z" {
		f.Errorf("reading back a write far beyond the end returns %q, %v", b, err)
	}
}

func (f fsTester) testTruncate() {
	file := f.createFile("x", "hello")
	defer file.Close()
	f.must(file.Truncate(2))
	f.checkContents(file, "he")
	f.must(file.Truncate(6))
	f.checkContents(file, "he\x00\x00\x00\x00")
}

func (f fsTester) testCreateTruncates() {
	f.must(f.createFile("x", "hello").Close())
	f.must(f.createFile("x", "ho").Close())
	f.openAndCheck("x", "ho")
}

func (f fsTester) testRename() {
	one, two := f.createFile("one", "1"), f.createFile("two", "2")
	f.must(f.fsys.Rename(f.path("one"), f.path("two")))
	f.must(f.fsys.SyncDir(f.dir))
	f.openAndCheck("two", "1")
	f.checkContents(one, "1")
	f.checkContents(two, "2")
	_, err := two.WriteAt([]byte("X"), 0)
	f.must(err)
	_, err = one.WriteAt([]byte("!"), 1)
	f.must(err)
	f.checkContents(two, "X")
	f.openAndCheck("two", "1!")
	f.must(f.fsys.Rename(f.path("two"), f.path("two")))
	f.openAndCheck("two", "1!")
	f.must(one.Close())
	f.must(two.Close())
	names, err := f.fsys.ReadDir(f.dir)
	f.must(err)
	if !slices.Equal(names, []string{"two"}) {
		f.Errorf("the directory holds %q", names)
	}
}

func (f fsTester) testRemove() {
	file := f.createFile("x", "hello")
	f.must(f.fsys.Remove(f.path("x")))
	if _, err := f.fsys.Open(f.path("x")); !errors.Is(err, fs.ErrNotExist) {
		f.Errorf("opening it returns %v; want fs.ErrNotExist", err)
	}
	f.checkContents(file, "hello")
	f.must(file.Close())
}

func (f fsTester) testDirectory() {
	for _, name := range []string{"c", "a", "b"} {
		f.must(f.createFile(name, name).Close())
	}
	f.must(f.fsys.MkdirAll(f.path("aa")))
	names, err := f.fsys.ReadDir(f.dir)
	f.must(err)
	if want := []string{"a", "aa", "b", "c"}; !slices.Equal(names, want) {
		f.Errorf("the directory holds %q; want %q", names, want)
	}
	if err := f.fsys.Remove(f.dir); err == nil {
		f.Error("a directory with files in it was removed")
	}
	f.openAndCheck("c", "c")
	f.must(f.fsys.Remove(f.path("aa")))
	for _, name := range []string{"c", "a", "b"} {
		f.must(f.fsys.Remove(f.path(name)))
	}
	f.must(f.fsys.Remove(f.dir))
	if _, err := f.fsys.ReadDir(f.dir); !errors.Is(err, fs.ErrNotExist) {
		f.Errorf("the directory is gone, and listing it returns %v; want fs.ErrNotExist", err)
	}
}

func (f fsTester) testClosedFile() {
	file := f.createFile("x", "hello")
	f.must(file.Close())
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

package logtest

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"runtime"
	"sync"
	"sync/atomic"
)

// testNameReuse checks that an open file is unaffected when its name is reused for a new file.
func (f fsTester) testNameReuse() {
	old := f.createFile("x", "old")
	f.must(f.fsys.Remove(f.path("x")))
	fresh := f.createFile("x", "new")
	_, err := old.WriteAt([]byte("OLD"), 0)
	f.must(err)
	f.must(old.Sync())
	f.checkContents(old, "OLD")
	f.checkContents(fresh, "new")
	f.openAndCheck("x", "new")
	f.must(old.Close())
	f.must(fresh.Close())
}

func (f fsTester) testSharedHandles() {
	one := f.createFile("x", "hello")
	two, err := f.fsys.Open(f.path("x"))
	f.must(err)
	_, err = one.WriteAt([]byte("J"), 0)
	f.must(err)
	f.checkContents(two, "Jello")
	f.must(two.Truncate(2))
	f.checkContents(one, "Je")
	f.must(one.Close())
	f.checkContents(two, "Je")
	f.must(f.createFile("x", "").Close()) // truncates the existing file
	f.checkContents(two, "")
	f.must(two.Close())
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
	f.must(f.fsys.MkdirAll(f.path("dir")))
	f.must(f.createFile("file", "hello").Close())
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

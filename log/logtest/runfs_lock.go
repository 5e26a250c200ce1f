package logtest

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa/log"
)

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
	f.must(f.createFile("x", "hello").Close())
	first, err := locker.Lock(f.dir)
	f.must(err)
	f.checkLocked(locker, f.dir)
	f.checkLocked(locker, f.dir+string(filepath.Separator)+".") // another path to the same directory

	f.openAndCheck("x", "hello") // the lock is advisory
	f.must(f.createFile("y", "new").Close())
	f.must(f.fsys.MkdirAll(f.path("other")))
	other, err := locker.Lock(f.path("other"))
	f.must(err)

	f.must(first())
	second, err := locker.Lock(f.dir)
	f.must(err)
	f.must(first()) // a repeated unlock must not release the new holder's lock
	f.checkLocked(locker, f.dir)
	f.checkLocked(locker, f.path("other"))
	f.must(other())
	f.must(second())
	again, err := locker.Lock(f.dir)
	f.must(err)
	f.must(again())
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

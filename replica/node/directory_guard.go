package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/osfile"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica/datadir"
)

// directoryCheckInterval is how long writes rely on one check of the directory, which costs a
// system call.
const directoryCheckInterval = 10 * time.Millisecond

// A directoryGuard detects that the path of the data directory no longer leads to the files that
// the broker has opened. Writes to those would still succeed, but a restart would not find them, and
// calls by name could damage the files of another broker.
//
// It compares the identity of the start count file, which every broker replaces when it opens the
// directory. So it also detects a second broker that the lock has not excluded.
//
// It accepts everything until it has opened a directory. It is safe for concurrent use.
type directoryGuard struct {
	calls     *diskCalls // the guard's own calls may hang too
	watched   atomic.Pointer[watchedFile]
	nextCheck atomic.Int64 // a duration since watchedFile.since
	lost      atomic.Pointer[directoryLostError]
}

// A watchedFile is the start count file that this process has written.
type watchedFile struct {
	dir    string
	file   *os.File // kept open, so that its inode number is not reused
	info   fs.FileInfo
	since  time.Time
	onLost func(error)
}

// A directoryLostError matches log.ErrFailed, so that no caller retries. It does not wrap its cause,
// which would pass for the absence of a single file.
type directoryLostError struct{ dir, event string }

func (e *directoryLostError) Error() string {
	return fmt.Sprintf("directory %s was %s while the broker was using it; keep Config.Dir out of the reach of deployments and cleanup jobs", e.dir, e.event)
}

func (e *directoryLostError) Is(target error) bool { return target == log.ErrFailed }

// open opens a data directory, and guards it if it is on the operating system's file system. cfg.FS
// may be any wrapper, so the evidence for that is a new start count file. onLost is called at most
// once, and must not block.
func (g *directoryGuard) open(cfg datadir.Config, onLost func(error)) (*datadir.Dir, error) {
	name := datadir.StartCountPath(cfg.Path)
	before, _ := g.stat(name) // nil for a new directory
	dir, err := datadir.Open(cfg)
	if err != nil {
		return nil, err
	}
	defer g.calls.endCall(g.calls.beginCall())
	if file, err := osfile.Open(name, os.O_RDONLY); err == nil {
		info, err := file.Stat()
		replaced := err == nil && (before == nil || !os.SameFile(before, info) || !before.ModTime().Equal(info.ModTime()))
		if replaced {
			g.watched.Store(&watchedFile{cfg.Path, file, info, time.Now(), onLost})
		}
		if !replaced || runtime.GOOS == "windows" { // Windows cannot replace an open file
			file.Close()
		}
	}
	return dir, nil
}

func (g *directoryGuard) stat(name string) (fs.FileInfo, error) {
	defer g.calls.endCall(g.calls.beginCall())
	return os.Stat(name)
}

// isWatching reports whether checks can find anything.
func (g *directoryGuard) isWatching() bool { return g.watched.Load() != nil }

// close ends the checks. A loss that is already known is still reported.
func (g *directoryGuard) close() {
	if w := g.watched.Swap(nil); w != nil {
		w.file.Close()
	}
}

// check returns an error if the directory is lost, which is permanent. A failure of the check itself
// proves nothing, and is left to the call that follows.
func (g *directoryGuard) check() error {
	if w := g.watched.Load(); w != nil {
		switch info, err := g.stat(w.file.Name()); {
		case errors.Is(err, fs.ErrNotExist):
			g.markLost(w, w.dir, "removed or moved")
		case err == nil && !os.SameFile(info, w.info):
			g.markLost(w, w.dir, "replaced, or opened by another broker,")
		}
	}
	return g.err()
}

// checkIfDue is check for frequent callers.
func (g *directoryGuard) checkIfDue() error {
	if w := g.watched.Load(); w != nil {
		if now := time.Since(w.since); int64(now) >= g.nextCheck.Load() {
			defer g.nextCheck.Store(int64(now + directoryCheckInterval)) // afterwards, so that no concurrent write overtakes the check
			return g.check()
		}
	}
	return g.err()
}

// checkReplica treats the removal of a replica's directory like that of the whole. The next start
// finds the replica missing, and rebuilds it.
func (g *directoryGuard) checkReplica(r *Replica) {
	if w := g.watched.Load(); w != nil {
		if _, err := g.stat(r.Path); errors.Is(err, fs.ErrNotExist) && !r.Unusable.Load() {
			g.markLost(w, r.Path, "removed or moved")
		}
	}
}

func (g *directoryGuard) markLost(w *watchedFile, dir, event string) {
	if g.watched.Load() != w {
		return // closed during the check
	}
	err := &directoryLostError{dir, event}
	first := g.lost.CompareAndSwap(nil, err)
	if first {
		w.onLost(err)
	}
}

func (g *directoryGuard) err() error {
	if err := g.lost.Load(); err != nil {
		return err
	}
	return nil
}

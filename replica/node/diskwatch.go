package node

import (
	"math"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
)

// watchedFS wraps a file system and tracks how long its calls have been pending. A cloud volume or
// a network file system can hang, so that a call never returns. Reads and writes are not tracked,
// because they are frequent, and if they hang, a sync soon does too.
type watchedFS struct {
	log.FS

	mu           sync.Mutex          // guards the fields below; held only briefly
	pending      map[*time.Time]bool // start times of the pending calls
	maxSincePoll time.Duration       // longest call completed since the last poll
	recentMax    time.Duration       // longest call completed within about recentLatencyWindow
	recentMaxAt  time.Time           // when that call completed
}

func newWatchedFS(fsys log.FS) *watchedFS {
	return &watchedFS{FS: fsys, pending: make(map[*time.Time]bool)}
}

// trackCall records the start of a call, and returns a function that records its completion.
func (w *watchedFS) trackCall() (end func()) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending[&now] = true
	return func() {
		ended := time.Now()
		took := ended.Sub(now)
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.pending, &now)
		w.maxSincePoll = max(w.maxSincePoll, took)
		if took >= w.recentMax || ended.Sub(w.recentMaxAt) > recentLatencyWindow {
			w.recentMax, w.recentMaxAt = took, ended
		}
	}
}

// poll returns the age of the oldest pending call, and the duration of the longest call completed
// since the previous poll.
func (w *watchedFS) poll(now time.Time) (pending, slowest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	pending = w.pendingForLocked(now)
	slowest, w.maxSincePoll = w.maxSincePoll, 0
	return pending, slowest
}

// pendingFor returns the age of the oldest pending call, or 0 if there is none.
func (w *watchedFS) pendingFor(now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pendingForLocked(now)
}

// recentLatencyWindow is how long a slow call is taken to predict the next ones.
const recentLatencyWindow = 10 * time.Second

// latency estimates how long a call currently takes.
func (w *watchedFS) latency(now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.recentMaxAt) > recentLatencyWindow {
		return w.pendingForLocked(now)
	}
	return max(w.recentMax, w.pendingForLocked(now))
}

// pendingForLocked is like pendingFor, but the caller holds w.mu.
func (w *watchedFS) pendingForLocked(now time.Time) time.Duration {
	var longest time.Duration
	for began := range w.pending {
		longest = max(longest, now.Sub(*began))
	}
	return longest
}

// Create, Rename, Remove, MkdirAll and SyncDir implement [log.FS].
func (w *watchedFS) Create(name string) (log.File, error) {
	defer w.trackCall()()
	return w.wrapFile(w.FS.Create(name))
}

func (w *watchedFS) Rename(from, to string) error {
	defer w.trackCall()()
	return w.FS.Rename(from, to)
}

func (w *watchedFS) Remove(name string) error {
	defer w.trackCall()()
	return w.FS.Remove(name)
}

func (w *watchedFS) MkdirAll(dir string) error {
	defer w.trackCall()()
	return w.FS.MkdirAll(dir)
}

func (w *watchedFS) SyncDir(dir string) error {
	defer w.trackCall()()
	return w.FS.SyncDir(dir)
}

// Open implements [log.FS].
func (w *watchedFS) Open(name string) (log.File, error) { return w.wrapFile(w.FS.Open(name)) }

func (w *watchedFS) wrapFile(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return &watchedFile{f, w}, nil
}

// Lock implements [log.Locker]. If the underlying file system cannot lock, Lock does nothing.
func (w *watchedFS) Lock(dir string) (unlock func() error, err error) {
	if l, ok := w.FS.(log.Locker); ok {
		return l.Lock(dir)
	}
	return func() error { return nil }, nil
}

// Room implements [log.Roomer]. If the underlying file system cannot report its free space, Room
// reports it as unlimited.
func (w *watchedFS) Room(dir string) (int64, error) {
	if r, ok := w.FS.(log.Roomer); ok {
		return r.Room(dir)
	}
	return math.MaxInt64, nil
}

// watchedFile is an open file of a [watchedFS].
type watchedFile struct {
	log.File
	fs *watchedFS
}

// Sync and Truncate implement [log.File].
func (f *watchedFile) Sync() error {
	defer f.fs.trackCall()()
	return f.File.Sync()
}

func (f *watchedFile) Truncate(size int64) error {
	defer f.fs.trackCall()()
	return f.File.Truncate(size)
}

package log

import (
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// A FileLimit limits how many files are open at one time, among all logs that share it. If a
// log needs one more, the log whose last use is the longest ago closes its files. It opens them
// again when it needs them.
//
// Before a log closes a file, it syncs what was written to it. So a log that is flushed seldom
// may be flushed earlier. Files that calls are using stay open, even if they are above the
// limit.
//
// If the process or the system has no file descriptor left, the logs close some files too.
type FileLimit struct {
	limit int
	clock atomic.Int64 // the moment: see fileUser

	mu    sync.Mutex // guards all below, and the fields of fileUser that say so
	open  int
	users recentUsers // those that have files open and can close them
}

// otherFiles is the limit on a system that does not limit the files of a process.
const otherFiles = 10_000

// NewFileLimit returns a limit of n open files. If n is 0, the limit is half of what this
// process may open (RLIMIT_NOFILE), or 10,000 if the system has no such limit.
func NewFileLimit(n int) *FileLimit {
	if n <= 0 {
		n = max(processFiles()/2, 1)
	}
	return &FileLimit{limit: n}
}

// Limit returns how many files the logs may have open.
func (f *FileLimit) Limit() int { return f.limit }

// Open returns how many files the logs have open now.
func (f *FileLimit) Open() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.open
}

// enter counts a file that a log is about to open, and makes room for it.
func (f *FileLimit) enter(u *fileUser) {
	f.mu.Lock()
	f.open++
	u.open++
	u.used.Store(f.clock.Add(2) - 1) // after all uses so far, and before the next
	f.place(u)
	over := f.open > f.limit && !u.shedding
	f.mu.Unlock()
	if over {
		f.shrink(f.limit)
	}
}

// leave uncounts a file that was closed, or could not be opened.
func (f *FileLimit) leave(u *fileUser) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open--
	u.open--
	f.place(u)
}

// touch notes that a log is in use. It may be called at any time.
func (f *FileLimit) touch(u *fileUser) {
	if now := f.clock.Load(); u.used.Load() != now {
		u.used.Store(now)
	}
}

// place puts a log among those that can close files, or takes it away. f.mu is held.
func (f *FileLimit) place(u *fileUser) {
	if u.open > 0 && u.shed != nil && !u.shedding {
		f.users.add(u)
	} else {
		f.users.remove(u)
	}
}

// shrink has logs close files until at most n are open. It asks each log once at most.
func (f *FileLimit) shrink(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for range len(f.users) {
		if f.open <= n {
			return
		}
		u := f.users.takeOldest()
		if u == nil {
			return
		}
		u.shedding = true
		f.mu.Unlock()
		u.shed()
		f.mu.Lock()
		u.shedding = false
		u.used.Store(f.clock.Load()) // what it has open still is in use
		f.place(u)
	}
}

// relieve has logs close some files, because the process has no descriptor left. It reports
// whether there is one more now.
func (f *FileLimit) relieve() bool {
	before := f.Open()
	f.shrink(before - 1 - before/8) // others need descriptors too
	return f.Open() < before
}

// A limitedFS is the disk of one log that shares a [FileLimit].
type limitedFS struct {
	FS
	limit *FileLimit
	user  fileUser
}

// Open and Create implement [FS].
func (l *limitedFS) Open(name string) (File, error)   { return l.file(l.FS.Open, name) }
func (l *limitedFS) Create(name string) (File, error) { return l.file(l.FS.Create, name) }

func (l *limitedFS) file(open func(string) (File, error), name string) (File, error) {
	l.limit.enter(&l.user)
	f, err := open(name)
	if fsutil.IsResourceShortage(err) && l.limit.relieve() {
		f, err = open(name)
	}
	if err != nil {
		l.limit.leave(&l.user)
		return nil, err
	}
	return &limitedFile{f, l}, nil
}

// ready says how the log closes files. Before that it keeps what it opens.
func (l *limitedFS) ready(shed func()) {
	l.limit.mu.Lock()
	defer l.limit.mu.Unlock()
	l.user.shed = shed
	l.limit.place(&l.user)
}

// touch notes that the log is in use. A log without a limit has a nil limitedFS.
func (l *limitedFS) touch() {
	if l != nil {
		l.limit.touch(&l.user)
	}
}

type limitedFile struct {
	File
	fsys *limitedFS
}

func (f *limitedFile) Close() error {
	defer f.fsys.limit.leave(&f.fsys.user)
	return f.File.Close()
}

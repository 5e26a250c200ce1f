package log

import (
	"container/heap"
	"errors"
	"slices"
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

// A fileUser is a log that has files open. Its moments are numbers that rise with each file
// that any log opens. So a log that is in constant use writes its moment seldom.
type fileUser struct {
	used atomic.Int64 // the moment of its last use

	// The FileLimit guards these.
	open     int    // files
	shed     func() // closes those that no call uses; nil: it cannot yet
	shedding bool   // shed is running
	place    int    // in recentUsers, plus 1; 0: it is not there
	key      int64  // used, as recentUsers saw it last
}

// recentUsers finds the log whose last use is the longest ago. It is a heap by key. A key may
// be older than the log's last use, and is corrected before it counts.
type recentUsers []*fileUser

func (r *recentUsers) add(u *fileUser) {
	if u.place == 0 {
		u.key = u.used.Load()
		heap.Push(r, u)
	}
}

func (r *recentUsers) remove(u *fileUser) {
	if u.place > 0 {
		heap.Remove(r, u.place-1)
	}
}

// takeOldest removes the log whose last use is the longest ago, and returns it. It returns nil
// if there is none.
func (r *recentUsers) takeOldest() *fileUser {
	for len(*r) > 0 {
		u := (*r)[0]
		used := u.used.Load()
		if used == u.key {
			heap.Pop(r)
			return u
		}
		u.key = used
		heap.Fix(r, 0)
	}
	return nil
}

// Len, Less, Swap, Push and Pop implement [heap.Interface].
func (r recentUsers) Len() int           { return len(r) }
func (r recentUsers) Less(i, j int) bool { return r[i].key < r[j].key }

func (r recentUsers) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].place, r[j].place = i+1, j+1
}

func (r *recentUsers) Push(x any) {
	u, _ := x.(*fileUser)
	*r = append(*r, u)
	u.place = len(*r)
}

func (r *recentUsers) Pop() any {
	n := len(*r) - 1
	u := (*r)[n]
	(*r)[n] = nil
	*r = (*r)[:n]
	u.place = 0
	return u
}

// shed closes the files that no call uses, for a [FileLimit]. If the log is being flushed, cut
// or closed, shed does nothing.
//
// What was written to a file is synced before. If it were not, an error of the disk might be
// reported nowhere: not to the closed file, and not to the one that is opened next.
func (l *Log) shed() {
	l.mu.Lock()
	err := l.state.usable()
	if l.state.busy || err != nil && !errors.Is(err, ErrReadOnly) {
		l.mu.Unlock()
		return
	}
	l.state.busy = true
	dirty := slices.ContainsFunc(l.state.segments, func(s *segment) bool { return s.dirty })
	l.mu.Unlock()
	defer l.release()
	if dirty {
		if err := l.flushOnce(); err != nil {
			return // the log has failed
		}
	}
	_ = closeAll(l.unused()) // all that was written through them is synced
	if l.slots == nil {
		return
	}
	if dirty {
		_ = l.mark(false) // as after any flush; an error that is not final is harmless
	}
	_ = closeAll(l.slots.letGo())
}

// unused takes the segments' files that no call uses.
func (l *Log) unused() []File {
	l.mu.Lock()
	defer l.mu.Unlock()
	st := &l.state
	var files []File
	for i, s := range st.segments {
		appending := st.writing && i == len(st.segments)-1
		if s.file == nil || s.refs > 0 || s.dirty || appending {
			continue
		}
		files = append(files, s.file)
		s.file = nil
		if i < len(st.segments)-1 {
			s.index.forget()
		}
	}
	st.warm = nil
	l.noteResting()
	return files
}

// wake returns the file of the active segment for an append, after shed has closed it. The
// segment is pinned, and state.writing is set.
func (l *Log) wake(s *segment) (File, error) {
	defer l.done(s)
	file, _, err := l.open(s)
	if err != nil { // nothing was written
		l.mu.Lock()
		defer l.mu.Unlock()
		l.state.writing = false
	}
	return file, err
}

// noteResting notes whether the file of the active segment is closed. l.mu is held.
func (l *Log) noteResting() {
	n := len(l.state.segments)
	l.resting.Store(n > 0 && l.state.segments[n-1].file == nil)
}

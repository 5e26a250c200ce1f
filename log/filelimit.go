package log

import (
	"container/heap"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// A FileLimit limits the number of open files among all logs that share it. When a log needs
// another file, the least recently used log closes its files, and reopens them on demand.
//
// A log syncs a file before closing it, so a log that is rarely flushed may be flushed earlier than
// requested. Files that are in use stay open even if that exceeds the limit.
//
// The logs also close some files when the process or the system runs out of file descriptors.
type FileLimit struct {
	limit int
	clock atomic.Int64 // logical clock, which advances whenever a file is opened

	mu    sync.Mutex // guards the fields below, and most fields of each fileUser
	open  int
	users userHeap // logs that have open files and are able to close them
}

// defaultFileLimit applies on systems that have no per-process limit on open files.
const defaultFileLimit = 10_000

// NewFileLimit returns a limit of n open files. If n is 0, the limit is half of the process's
// RLIMIT_NOFILE, or 10,000 on systems without such a limit.
func NewFileLimit(n int) *FileLimit {
	if n <= 0 {
		n = max(processFileLimit()/2, 1)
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

// acquire counts a file that a log is about to open, and evicts other files if that exceeds the
// limit.
func (f *FileLimit) acquire(u *fileUser) {
	f.mu.Lock()
	f.open++
	u.open++
	u.lastUse.Store(f.clock.Add(2) - 1) // later than all previous uses, earlier than the next
	f.updateEvictable(u)
	over := f.open > f.limit && !u.evicting
	f.mu.Unlock()
	if over {
		f.shrink(f.limit)
	}
}

// release stops counting a file that was closed or could not be opened.
func (f *FileLimit) release(u *fileUser) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open--
	u.open--
	f.updateEvictable(u)
}

// touch marks a log as recently used. It takes no lock.
func (f *FileLimit) touch(u *fileUser) {
	if now := f.clock.Load(); u.lastUse.Load() != now {
		u.lastUse.Store(now)
	}
}

// updateEvictable adds u to f.users if it has files that it can close, and otherwise removes it.
// f.mu must be held.
func (f *FileLimit) updateEvictable(u *fileUser) {
	if u.open > 0 && u.closeIdle != nil && !u.evicting {
		f.users.add(u)
	} else {
		f.users.remove(u)
	}
}

// shrink makes the least recently used logs close their files until at most n are open. It makes at
// most one attempt per log.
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
		u.evicting = true
		f.mu.Unlock()
		u.closeIdle()
		f.mu.Lock()
		u.evicting = false
		u.lastUse.Store(f.clock.Load()) // any files that remain open are in use
		f.updateEvictable(u)
	}
}

// freeDescriptors closes some files after the process has run out of file descriptors. It reports
// whether any were closed.
func (f *FileLimit) freeDescriptors() bool {
	before := f.Open()
	f.shrink(before - 1 - before/8) // leave some descriptors for the rest of the process
	return f.Open() < before
}

// A limitedFS wraps the FS of one log and counts its open files against a [FileLimit].
type limitedFS struct {
	FS
	limit *FileLimit
	user  fileUser
}

// Open and Create implement [FS].
func (l *limitedFS) Open(name string) (File, error)   { return l.openCounted(l.FS.Open, name) }
func (l *limitedFS) Create(name string) (File, error) { return l.openCounted(l.FS.Create, name) }

func (l *limitedFS) openCounted(open func(string) (File, error), name string) (File, error) {
	l.limit.acquire(&l.user)
	f, err := open(name)
	if fsutil.IsResourceShortage(err) && l.limit.freeDescriptors() {
		f, err = open(name)
	}
	if err != nil {
		l.limit.release(&l.user)
		return nil, err
	}
	return &limitedFile{f, l}, nil
}

// enableEviction registers the function that closes the log's idle files. Until then the log's
// files are never evicted.
func (l *limitedFS) enableEviction(closeIdle func()) {
	l.limit.mu.Lock()
	defer l.limit.mu.Unlock()
	l.user.closeIdle = closeIdle
	l.limit.updateEvictable(&l.user)
}

// touch marks the log as recently used. It does nothing if l is nil, as for a log without a limit.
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
	defer f.fsys.limit.release(&f.fsys.user)
	return f.File.Close()
}

// A fileUser is a FileLimit's record of one log.
type fileUser struct {
	lastUse atomic.Int64 // FileLimit.clock at the last use; rarely changes, so it is rarely written

	// FileLimit.mu guards the remaining fields.
	open      int    // number of open files
	closeIdle func() // closes the files that are not in use; nil during Open
	evicting  bool   // closeIdle is running
	heapIndex int    // index in the userHeap plus 1, or 0 if absent
	key       int64  // value of lastUse by which the heap is ordered
}

// A userHeap finds the least recently used log. It is a min-heap ordered by key. A key may lag
// behind lastUse, and is refreshed lazily when its entry reaches the top.
type userHeap []*fileUser

func (r *userHeap) add(u *fileUser) {
	if u.heapIndex == 0 {
		u.key = u.lastUse.Load()
		heap.Push(r, u)
	}
}

func (r *userHeap) remove(u *fileUser) {
	if u.heapIndex > 0 {
		heap.Remove(r, u.heapIndex-1)
	}
}

// takeOldest removes and returns the least recently used log, or nil if the heap is empty.
func (r *userHeap) takeOldest() *fileUser {
	for len(*r) > 0 {
		u := (*r)[0]
		used := u.lastUse.Load()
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
func (r userHeap) Len() int           { return len(r) }
func (r userHeap) Less(i, j int) bool { return r[i].key < r[j].key }

func (r userHeap) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].heapIndex, r[j].heapIndex = i+1, j+1
}

func (r *userHeap) Push(x any) {
	u, _ := x.(*fileUser)
	*r = append(*r, u)
	u.heapIndex = len(*r)
}

func (r *userHeap) Pop() any {
	n := len(*r) - 1
	u := (*r)[n]
	(*r)[n] = nil
	*r = (*r)[:n]
	u.heapIndex = 0
	return u
}

// closeIdleFiles closes the files that are not in use, on behalf of a [FileLimit]. It does nothing
// if state.busy is held or the log is closed or failed.
//
// Dirty files are synced first. Otherwise a writeback error might be reported neither on the closed
// descriptor nor on the next one that is opened.
func (l *Log) closeIdleFiles() {
	l.mu.Lock()
	err := l.state.checkWritable()
	if l.state.busy || err != nil && !errors.Is(err, ErrReadOnly) {
		l.mu.Unlock()
		return
	}
	l.state.busy = true
	dirty := slices.ContainsFunc(l.state.segments, func(s *segment) bool { return s.dirty })
	l.mu.Unlock()
	defer l.releaseBusy()
	if dirty {
		if err := l.flushAll(); err != nil {
			return // the log has failed
		}
	}
	_ = closeAll(l.detachUnusedFiles()) // all writes to these files have been synced
	if l.checkpoint == nil {
		return
	}
	if dirty {
		_ = l.writeCheckpoint(false) // as after any flush; a non-fatal error is harmless
	}
	_ = closeAll(l.checkpoint.detach())
}

// detachUnusedFiles detaches the segment files that are clean and not in use, and returns them for
// the caller to close.
func (l *Log) detachUnusedFiles() []File {
	l.mu.Lock()
	defer l.mu.Unlock()
	st := &l.state
	var files []File
	for i, s := range st.segments {
		appending := st.appending && i == len(st.segments)-1
		if s.file == nil || s.refs > 0 || s.dirty || appending {
			continue
		}
		files = append(files, s.file)
		s.file = nil
		if i < len(st.segments)-1 {
			s.index.unload()
		}
	}
	st.lastUsed = nil
	l.updateActiveClosed()
	return files
}

// reopenActive reopens the active segment's file for an append, after closeIdleFiles has closed it.
// The caller has pinned s and set state.appending. reopenActive unpins s.
func (l *Log) reopenActive(s *segment) (File, error) {
	defer l.unpin(s)
	file, _, err := l.openPinned(s)
	if err != nil { // nothing was written
		l.mu.Lock()
		defer l.mu.Unlock()
		l.state.appending = false
	}
	return file, err
}

// updateActiveClosed updates l.activeClosed. l.mu must be held.
func (l *Log) updateActiveClosed() {
	n := len(l.state.segments)
	l.activeClosed.Store(n > 0 && l.state.segments[n-1].file == nil)
}

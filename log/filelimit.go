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
	limit    int
	lruClock atomic.Int64 // logical clock, which advances whenever a file is opened

	mu            sync.Mutex // guards the fields below, and most fields of each logFileUsage
	openFiles     int
	evictableLogs logLRUHeap // logs that have open files and are able to close them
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
	return f.openFiles
}

// acquireFile counts a file that a log is about to open, and evicts other files if that exceeds the
// limit.
func (f *FileLimit) acquireFile(u *logFileUsage) {
	f.mu.Lock()
	f.openFiles++
	u.openFiles++
	u.lastUseTick.Store(f.lruClock.Add(2) - 1) // later than all previous uses, earlier than the next
	f.updateEvictable(u)
	over := f.openFiles > f.limit && !u.closingIdleFiles
	f.mu.Unlock()
	if over {
		f.closeFilesDownTo(f.limit)
	}
}

// releaseFile stops counting a file that was closed or could not be opened.
func (f *FileLimit) releaseFile(u *logFileUsage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.openFiles--
	u.openFiles--
	f.updateEvictable(u)
}

// markRecentlyUsed marks a log as recently used. It takes no lock.
func (f *FileLimit) markRecentlyUsed(u *logFileUsage) {
	if now := f.lruClock.Load(); u.lastUseTick.Load() != now {
		u.lastUseTick.Store(now)
	}
}

// updateEvictable adds u to f.evictableLogs if it has files that it can close, and otherwise
// removes it. f.mu must be held.
func (f *FileLimit) updateEvictable(u *logFileUsage) {
	if u.openFiles > 0 && u.closeIdleFiles != nil && !u.closingIdleFiles {
		f.evictableLogs.add(u)
	} else {
		f.evictableLogs.remove(u)
	}
}

// closeFilesDownTo makes the least recently used logs close their files until at most n are open.
// It makes at most one attempt per log.
func (f *FileLimit) closeFilesDownTo(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for range len(f.evictableLogs) {
		if f.openFiles <= n {
			return
		}
		u := f.evictableLogs.popLeastRecentlyUsed()
		if u == nil {
			return
		}
		u.closingIdleFiles = true
		f.mu.Unlock()
		u.closeIdleFiles()
		f.mu.Lock()
		u.closingIdleFiles = false
		u.lastUseTick.Store(f.lruClock.Load()) // any files that remain open are in use
		f.updateEvictable(u)
	}
}

// freeDescriptors closes some files after the process has run out of file descriptors. It reports
// whether any were closed.
func (f *FileLimit) freeDescriptors() bool {
	before := f.Open()
	f.closeFilesDownTo(before - 1 - before/8) // leave some descriptors for the rest of the process
	return f.Open() < before
}

// A fileLimitFS wraps the FS of one log and counts its open files against a [FileLimit].
type fileLimitFS struct {
	FS
	limit *FileLimit
	usage logFileUsage
}

// Open and Create implement [FS].
func (l *fileLimitFS) Open(name string) (File, error)   { return l.openWithinLimit(l.FS.Open, name) }
func (l *fileLimitFS) Create(name string) (File, error) { return l.openWithinLimit(l.FS.Create, name) }

func (l *fileLimitFS) openWithinLimit(open func(string) (File, error), name string) (File, error) {
	l.limit.acquireFile(&l.usage)
	f, err := open(name)
	if fsutil.IsResourceShortage(err) && l.limit.freeDescriptors() {
		f, err = open(name)
	}
	if err != nil {
		l.limit.releaseFile(&l.usage)
		return nil, err
	}
	return &countedFile{f, l}, nil
}

// enableEviction registers the function that closes the log's idle files. Until then the log's
// files are never evicted.
func (l *fileLimitFS) enableEviction(closeIdle func()) {
	l.limit.mu.Lock()
	defer l.limit.mu.Unlock()
	l.usage.closeIdleFiles = closeIdle
	l.limit.updateEvictable(&l.usage)
}

// markRecentlyUsed marks the log as recently used. It does nothing if l is nil, as for a log
// without a limit.
func (l *fileLimitFS) markRecentlyUsed() {
	if l != nil {
		l.limit.markRecentlyUsed(&l.usage)
	}
}

type countedFile struct {
	File
	fsys *fileLimitFS
}

func (f *countedFile) Close() error {
	defer f.fsys.limit.releaseFile(&f.fsys.usage)
	return f.File.Close()
}

// A logFileUsage is a FileLimit's record of one log.
type logFileUsage struct {
	lastUseTick atomic.Int64 // FileLimit.lruClock at the last use; rarely changes, so it is rarely written

	// FileLimit.mu guards the remaining fields.
	openFiles        int    // number of open files
	closeIdleFiles   func() // closes the files that are not in use; nil during Open
	closingIdleFiles bool   // closeIdleFiles is running
	heapIndex        int    // index in the logLRUHeap plus 1, or 0 if absent
	heapSortTick     int64  // value of lastUseTick by which the heap is ordered
}

// A logLRUHeap finds the least recently used log. It is a min-heap ordered by heapSortTick, which
// may lag behind lastUseTick, and is refreshed lazily when its entry reaches the top.
type logLRUHeap []*logFileUsage

func (r *logLRUHeap) add(u *logFileUsage) {
	if u.heapIndex == 0 {
		u.heapSortTick = u.lastUseTick.Load()
		heap.Push(r, u)
	}
}

func (r *logLRUHeap) remove(u *logFileUsage) {
	if u.heapIndex > 0 {
		heap.Remove(r, u.heapIndex-1)
	}
}

// popLeastRecentlyUsed removes and returns the least recently used log, or nil if the heap is
// empty.
func (r *logLRUHeap) popLeastRecentlyUsed() *logFileUsage {
	for len(*r) > 0 {
		u := (*r)[0]
		used := u.lastUseTick.Load()
		if used == u.heapSortTick {
			heap.Pop(r)
			return u
		}
		u.heapSortTick = used
		heap.Fix(r, 0)
	}
	return nil
}

// Len, Less, Swap, Push and Pop implement [heap.Interface].
func (r logLRUHeap) Len() int           { return len(r) }
func (r logLRUHeap) Less(i, j int) bool { return r[i].heapSortTick < r[j].heapSortTick }

func (r logLRUHeap) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].heapIndex, r[j].heapIndex = i+1, j+1
}

func (r *logLRUHeap) Push(x any) {
	u, _ := x.(*logFileUsage)
	*r = append(*r, u)
	u.heapIndex = len(*r)
}

func (r *logLRUHeap) Pop() any {
	n := len(*r) - 1
	u := (*r)[n]
	(*r)[n] = nil
	*r = (*r)[:n]
	u.heapIndex = 0
	return u
}

// closeIdleFiles closes the files that are not in use, on behalf of a [FileLimit]. It does nothing
// if the maintenance lock is held or the log is closed or failed.
//
// Dirty files are synced first. Otherwise a writeback error might be reported neither on the closed
// descriptor nor on the next one that is opened.
func (l *Log) closeIdleFiles() {
	l.mu.Lock()
	err := l.state.checkWritable()
	if l.state.maintenance.held() || err != nil && !errors.Is(err, ErrReadOnly) {
		l.mu.Unlock()
		return
	}
	l.acquireMaintenanceLockLocked()
	dirty := slices.ContainsFunc(l.state.segments, func(s *segment) bool { return s.dirty })
	l.mu.Unlock()
	defer l.releaseMaintenanceLock()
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
	_ = closeAll(l.checkpoint.detachFile())
}

// detachUnusedFiles detaches the segment files that are clean and not in use, and returns them for
// the caller to close.
func (l *Log) detachUnusedFiles() []File {
	l.mu.Lock()
	defer l.mu.Unlock()
	st := &l.state
	var files []File
	for i, s := range st.segments {
		appending := st.appendInProgress && i == len(st.segments)-1
		if s.file == nil || s.pinCount > 0 || s.dirty || appending {
			continue
		}
		files = append(files, s.file)
		s.file = nil
		if i < len(st.segments)-1 {
			s.index.unload()
		}
	}
	st.lastUsedSegment = nil
	l.updateActiveFileClosed()
	return files
}

// reopenActiveSegment reopens the active segment's file for an append, after closeIdleFiles has
// closed it. The caller has pinned s and set state.appendInProgress. reopenActiveSegment unpins s.
func (l *Log) reopenActiveSegment(s *segment) (File, error) {
	defer l.unpin(s)
	file, _, err := l.openPinnedSegment(s)
	if err != nil { // nothing was written
		l.mu.Lock()
		defer l.mu.Unlock()
		l.state.appendInProgress = false
	}
	return file, err
}

// updateActiveFileClosed updates l.activeFileClosed. l.mu must be held.
func (l *Log) updateActiveFileClosed() {
	n := len(l.state.segments)
	l.activeFileClosed.Store(n > 0 && l.state.segments[n-1].file == nil)
}

package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// A MemFS is an in-memory [FS], which also implements [Locker] and [SpaceReporter]. A log on it can
// be closed and reopened, but does not survive the process. Syncs do nothing, and crashes are not
// simulated. See [NewLimitedMemFS] for a MemFS with a capacity.
type MemFS struct {
	mu         sync.Mutex // guards dirs and lockedDirs; each file has a lock for its contents
	dirs       map[string]memDir
	lockedDirs map[string]bool // set of locked directories

	limitBytes int64        // capacity that Room reports against
	usedBytes  atomic.Int64 // bytes allocated by all files that have not been removed
}

// A memDir maps the names in a directory to their files, or to nil for subdirectories. Inserting
// into a map per directory is faster than into one large map of all paths.
type memDir map[string]*memFile

// NewMemFS returns an empty MemFS without a size limit.
func NewMemFS() *MemFS {
	return &MemFS{
		dirs:       map[string]memDir{".": {}, string(filepath.Separator): {}},
		lockedDirs: map[string]bool{},
		limitBytes: math.MaxInt64,
	}
}

func newPathError(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: name, Err: err}
}

var errNotEmpty = errors.New("directory not empty")

// splitPath splits a cleaned path into its directory and base name.
func splitPath(path string) (dir, name string) {
	if i := strings.LastIndexByte(path, filepath.Separator); i > len(filepath.VolumeName(path)) {
		return path[:i], path[i+1:] // fast path with the same result
	}
	return filepath.Dir(path), filepath.Base(path)
}

// lookupFile returns the file at a cleaned path, or nil. m.mu must be held.
func (m *MemFS) lookupFile(path string) *memFile {
	dir, name := splitPath(path)
	return m.dirs[dir][name]
}

// Open implements [FS].
func (m *MemFS) Open(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.lookupFile(filepath.Clean(name))
	if f == nil {
		return nil, newPathError("open", name, fs.ErrNotExist)
	}
	return &memHandle{file: f, name: name}, nil
}

// Create implements [FS].
func (m *MemFS) Create(name string) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	path := filepath.Clean(name)
	parent, base := splitPath(path)
	dir := m.dirs[parent]
	if dir == nil {
		return nil, newPathError("create", name, fs.ErrNotExist)
	}
	if m.dirs[path] != nil {
		return nil, newPathError("create", name, fs.ErrExist)
	}
	f := dir[base]
	if f == nil {
		f = &memFile{fsUsedBytes: &m.usedBytes}
		dir[base] = f
	}
	f.truncate(0)
	return &memHandle{file: f, name: name}, nil
}

// Replace atomically creates or replaces a file with the contents b. It has the effect of writing
// a temporary file and renaming it, so open handles keep the old contents. The file takes
// ownership of b, which the caller must not use afterwards.
func (m *MemFS) Replace(name string, b []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	path := filepath.Clean(name)
	parent, base := splitPath(path)
	dir := m.dirs[parent]
	if dir == nil {
		return newPathError("create", name, fs.ErrNotExist)
	}
	if m.dirs[path] != nil {
		return newPathError("create", name, fs.ErrExist)
	}
	if old := dir[base]; old != nil {
		old.unlink()
	}
	f := &memFile{fsUsedBytes: &m.usedBytes, size: int64(len(b))}
	for page := range slices.Chunk(b, memPageSize) {
		f.pages = append(f.pages, page)
	}
	f.addMemoryUsage(len(b))
	dir[base] = f
	return nil
}

// Rename implements [FS]. It renames files, not directories.
func (m *MemFS) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	a, b := filepath.Clean(from), filepath.Clean(to)
	fromDir, fromName := splitPath(a)
	toDir, toName := splitPath(b)
	f, dir := m.dirs[fromDir][fromName], m.dirs[toDir]
	if f == nil || dir == nil {
		return newPathError("rename", from, fs.ErrNotExist)
	}
	if m.dirs[b] != nil {
		return newPathError("rename", to, fs.ErrExist)
	}
	if old := dir[toName]; old != nil && old != f {
		old.unlink()
	}
	delete(m.dirs[fromDir], fromName)
	dir[toName] = f
	return nil
}

// Remove implements [FS].
func (m *MemFS) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	path := filepath.Clean(name)
	parent, base := splitPath(path)
	dir, isDir := m.dirs[path]
	f := m.dirs[parent][base]
	switch {
	case !isDir && f == nil:
		return newPathError("remove", name, fs.ErrNotExist)
	case len(dir) > 0:
		return newPathError("remove", name, errNotEmpty)
	case f != nil:
		f.unlink()
	}
	delete(m.dirs, path)
	delete(m.dirs[parent], base)
	return nil
}

// MkdirAll implements [FS].
func (m *MemFS) MkdirAll(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	path := filepath.Clean(dir)
	for p := path; m.dirs[p] == nil; p = filepath.Dir(p) {
		if m.lookupFile(p) != nil {
			return newPathError("mkdir", dir, fs.ErrExist)
		}
		if p == filepath.Dir(p) {
			break // reached the root of a volume
		}
	}
	m.mkdir(path)
	return nil
}

// mkdir creates a directory and its missing ancestors. m.mu must be held.
func (m *MemFS) mkdir(path string) {
	if m.dirs[path] != nil {
		return
	}
	m.dirs[path] = memDir{}
	if parent := filepath.Dir(path); parent != path {
		m.mkdir(parent)
		m.dirs[parent][filepath.Base(path)] = nil
	}
}

// ReadDir implements [FS].
func (m *MemFS) ReadDir(dir string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	path := filepath.Clean(dir)
	entries, found := m.dirs[path]
	if !found {
		return nil, newPathError("readdir", dir, fs.ErrNotExist)
	}
	names := make([]string, 0, len(entries))
	for name := range entries {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, nil
}

// SyncDir implements [FS].
func (m *MemFS) SyncDir(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dirs[filepath.Clean(dir)] == nil {
		return newPathError("syncdir", dir, fs.ErrNotExist)
	}
	return nil
}

var _ Locker = (*MemFS)(nil)

// Lock implements [Locker]. It excludes other users of the same MemFS.
func (m *MemFS) Lock(dir string) (unlock func() error, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	path := filepath.Clean(dir)
	switch {
	case m.dirs[path] == nil:
		return nil, newPathError("lock", dir, fs.ErrNotExist)
	case m.lockedDirs[path]:
		return nil, &LockedError{Dir: dir, Holder: "this process"}
	}
	m.lockedDirs[path] = true
	return sync.OnceValue(func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.lockedDirs, path)
		return nil
	}), nil
}

// Files grow in pages of memPageSize bytes. To keep small files small, the first page starts at
// minFirstPageSize and doubles as needed.
const (
	memPageSize      = 256 << 10
	minFirstPageSize = 128
)

// A memFile holds the contents of a file as a list of pages. A page may be nil or short, in which
// case its missing bytes read as zeros.
type memFile struct {
	mu             sync.RWMutex // guards the fields below
	pages          [][]byte
	size           int64
	allocatedBytes int64         // total size of the pages
	fsUsedBytes    *atomic.Int64 // points to MemFS.usedBytes, or nil once the file is unlinked
}

// addMemoryUsage adds n bytes to the file's memory usage. f.mu must be held.
func (f *memFile) addMemoryUsage(n int) {
	f.allocatedBytes += int64(n)
	if f.fsUsedBytes != nil {
		f.fsUsedBytes.Add(int64(n))
	}
}

// unlink stops counting a removed or replaced file against its MemFS. Open handles remain usable.
func (f *memFile) unlink() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fsUsedBytes.Add(-f.allocatedBytes)
	f.fsUsedBytes = nil
}

// writePage writes p into page i at position at. f.mu must be held.
func (f *memFile) writePage(i int64, at int, p []byte) {
	for int64(len(f.pages)) <= i {
		f.pages = append(f.pages, nil)
	}
	old, n := f.pages[i], at+len(p)
	switch {
	case n <= len(old):
		copy(old[at:], p)
		return
	case len(p) == memPageSize:
		f.addMemoryUsage(memPageSize - len(old))
		f.pages[i] = slices.Clone(p) // unlike make, Clone does not zero the memory first
		return
	}
	size := memPageSize
	if i == 0 {
		size = minFirstPageSize
		for size < n {
			size *= 2
		}
	}
	f.addMemoryUsage(size - len(old))
	grown := make([]byte, size)
	copy(grown, old)
	copy(grown[at:], p)
	f.pages[i] = grown
}

func (f *memFile) writeAt(p []byte, off int64) {
	if len(p) == 0 {
		return // an empty write does not extend the file
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(p) > 0 {
		i, at := off/memPageSize, int(off%memPageSize)
		n := min(len(p), memPageSize-at)
		f.writePage(i, at, p[:n])
		p, off = p[n:], off+int64(n)
	}
	f.size = max(f.size, off)
}

func (f *memFile) readAt(p []byte, off int64) int {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if off >= f.size {
		return 0
	}
	p = p[:min(int64(len(p)), f.size-off)]
	for rest := p; len(rest) > 0; {
		i, at := off/memPageSize, int(off%memPageSize)
		part := rest[:min(len(rest), memPageSize-at)]
		n := 0
		if i < int64(len(f.pages)) && at < len(f.pages[i]) {
			n = copy(part, f.pages[i][at:])
		}
		clear(part[n:])
		rest, off = rest[len(part):], off+int64(len(part))
	}
	return len(p)
}

// truncate sets the size and discards the data beyond it, so that growing the file again yields
// zeros.
func (f *memFile) truncate(size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.size = size
	full := (size + memPageSize - 1) / memPageSize
	if int64(len(f.pages)) > full {
		for _, p := range f.pages[full:] {
			f.addMemoryUsage(-len(p))
		}
		clear(f.pages[full:])
		f.pages = f.pages[:full]
	}
	if at := int(size % memPageSize); at > 0 && int64(len(f.pages)) == full && at < len(f.pages[full-1]) {
		clear(f.pages[full-1][at:])
	}
}

// A memHandle is an open memFile.
type memHandle struct {
	file   *memFile
	name   string
	mu     sync.RWMutex // guards closed
	closed bool
}

func (h *memHandle) checkOpenAndOffset(op string, off int64) error {
	h.mu.RLock()
	defer h.mu.RUnlock()
	switch {
	case h.closed:
		return newPathError(op, h.name, fs.ErrClosed)
	case off < 0:
		return newPathError(op, h.name, fmt.Errorf("negative offset %d", off))
	}
	return nil
}

func (h *memHandle) ReadAt(p []byte, off int64) (int, error) {
	if err := h.checkOpenAndOffset("read", off); err != nil {
		return 0, err
	}
	n := h.file.readAt(p, off)
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (h *memHandle) WriteAt(p []byte, off int64) (int, error) {
	if err := h.checkOpenAndOffset("write", off); err != nil {
		return 0, err
	}
	h.file.writeAt(p, off)
	return len(p), nil
}

func (h *memHandle) Truncate(size int64) error {
	if err := h.checkOpenAndOffset("truncate", size); err != nil {
		return err
	}
	h.file.truncate(size)
	return nil
}

func (h *memHandle) Sync() error { return h.checkOpenAndOffset("sync", 0) }

func (h *memHandle) Size() (int64, error) {
	if err := h.checkOpenAndOffset("stat", 0); err != nil {
		return 0, err
	}
	h.file.mu.RLock()
	defer h.file.mu.RUnlock()
	return h.file.size, nil
}

func (h *memHandle) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return newPathError("close", h.name, fs.ErrClosed)
	}
	h.closed = true
	return nil
}

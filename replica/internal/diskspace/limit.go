package diskspace

import (
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa/internal/base/osfile"
	"github.com/samsalog/samsa/log/vfs"
)

// A Limit is a file system on which a directory behaves like a disk of a given size: a write fails
// with [vfs.ErrFull] if the sizes of the files would add up to more. It measures the directory once,
// and then counts its own calls.
//
// A directory that is already too large reports no free space, so the broker rejects records. Other
// writes succeed until it is well below the limit, because it could not shrink without them.
//
// It is safe for concurrent use.
type Limit struct {
	Disk
	dir   string
	bytes int64

	mu        sync.Mutex // guards the fields below and changes of each usage; never held during I/O
	files     map[string]*fileUsage
	used      int64
	oversized bool
}

// fileUsage is the size of a file, shared by its handles.
type fileUsage struct {
	size    atomic.Int64
	removed bool
}

// NewLimit returns a Limit of the given number of bytes for the data directory dir.
func NewLimit(disk Disk, dir string, bytes int64) *Limit {
	return &Limit{Disk: disk, dir: dir, bytes: bytes, files: make(map[string]*fileUsage)}
}

// Lock implements [vfs.Locker]. It measures the directory.
func (l *Limit) Lock(dir string) (unlock func() error, err error) {
	if unlock, err = l.Disk.Lock(dir); err != nil || dir != l.dir {
		return unlock, err
	}
	l.measure(dir)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.oversized = l.used > l.bytes
	return unlock, nil
}

// measure counts a file, or all files below a directory. It skips unreadable ones, like lost+found,
// and the symbolic links below the directory.
func (l *Limit) measure(path string) {
	names, err := l.Disk.ReadDir(path)
	if err != nil {
		l.setSize(l.usageOf(path), fileSize(l.Disk, path))
	}
	for _, name := range names {
		if entry := filepath.Join(path, name); !osfile.IsLink(entry) {
			l.measure(entry)
		}
	}
}

func (l *Limit) usageOf(name string) *fileUsage {
	name = filepath.Clean(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.files[name] == nil {
		l.files[name] = new(fileUsage)
	}
	return l.files[name]
}

func (l *Limit) setSize(u *fileUsage, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !u.removed {
		l.used += size - u.size.Swap(size)
	}
}

// charge accounts for a file that is about to have at least the given size, unless that exceeds the limit.
func (l *Limit) charge(u *fileUsage, size int64) error {
	if size <= u.size.Load() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	growth := size - u.size.Load()
	if growth <= 0 || u.removed {
		return nil
	}
	l.oversized = l.oversized && l.used > l.bytes-l.bytes/16
	if growth > l.bytes-l.used && !l.oversized {
		return fmt.Errorf("%w: directory %s has reached its limit of %d bytes; raise Config.DiskLimit, or let topics keep less", vfs.ErrFull, l.dir, l.bytes)
	}
	l.used += growth
	u.size.Store(size)
	return nil
}

// forget stops counting a file. The caller must hold l.mu.
func (l *Limit) forget(name string) {
	if u := l.files[name]; u != nil {
		l.used -= u.size.Load()
		u.removed = true
		delete(l.files, name)
	}
}

// Room implements [vfs.SpaceReporter].
func (l *Limit) Room(dir string) (int64, error) {
	free, err := l.Disk.Room(dir)
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(free, max(l.bytes-l.used, 0)), err
}

// Capacity implements [vfs.CapacityReporter].
func (l *Limit) Capacity(dir string) (int64, error) {
	total, err := l.Disk.Capacity(dir)
	return min(total, l.bytes), err
}

// Open implements [vfs.FS].
func (l *Limit) Open(name string) (vfs.File, error) {
	f, err := l.Disk.Open(name)
	if err != nil {
		return nil, err
	}
	return &limitedFile{f, l, l.usageOf(name)}, nil
}

// Create implements [vfs.FS].
func (l *Limit) Create(name string) (vfs.File, error) {
	f, err := l.Disk.Create(name)
	if err != nil {
		return nil, err
	}
	u := l.usageOf(name)
	l.setSize(u, 0)
	return &limitedFile{f, l, u}, nil
}

// Rename implements [vfs.FS].
func (l *Limit) Rename(from, to string) error {
	if err := l.Disk.Rename(from, to); err != nil {
		return err
	}
	from, to = filepath.Clean(from), filepath.Clean(to)
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.files[from]
	delete(l.files, from)
	l.forget(to)
	l.files[to] = u
	return nil
}

// Remove implements [vfs.FS].
func (l *Limit) Remove(name string) error {
	if err := l.Disk.Remove(name); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(filepath.Clean(name))
	return nil
}

// A limitedFile is an open file of a [Limit].
type limitedFile struct {
	vfs.File
	limit *Limit
	usage *fileUsage
}

func (f *limitedFile) WriteAt(p []byte, off int64) (int, error) {
	if len(p) > 0 {
		if err := f.limit.charge(f.usage, off+int64(len(p))); err != nil {
			return 0, err
		}
	}
	n, err := f.File.WriteAt(p, off)
	if err != nil {
		f.measure()
	}
	return n, err
}

func (f *limitedFile) Truncate(size int64) error {
	if err := f.limit.charge(f.usage, size); err != nil {
		return err
	}
	defer f.measure()
	return f.File.Truncate(size)
}

func (f *limitedFile) measure() {
	if size, err := f.Size(); err == nil {
		f.limit.setSize(f.usage, size)
	}
}

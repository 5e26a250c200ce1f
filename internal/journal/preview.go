package journal

import (
	"errors"
	"io"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log/vfs"
)

// Preview returns a file system on which the log in dir reads as it would after a [Replay], and the
// damage that Replay would report, if any. It writes nothing. The log's entries are held in memory.
func Preview(fsys vfs.FS, dir string) (vfs.FS, *Damage, error) {
	names, err := fsys.ReadDir(dir)
	m, found := findMarker(names)
	if !found {
		return fsys, nil, err
	}
	c, err := readParent(fsys, dir)
	if err != nil {
		return nil, nil, err
	}
	p := &previewFS{FS: fsys, dir: dir, patches: make(map[string][]patch)}
	v, err := c.restore(dir, m, func(path string, _ vfs.File, next patch) error {
		p.patches[path] = append(p.patches[path], patch{next.pos, slices.Clone(next.data)})
		return nil
	}, func(vfs.File) error { return nil })
	if err != nil {
		return nil, nil, err
	}
	if names, err = fsys.ReadDir(dir); !slices.Contains(names, m.name()) {
		return fsys, nil, err // a running broker has synced the log meanwhile
	}
	p.mayHaveLost = v.torn || v.damage != nil
	return p, v.damage, nil
}

// Caching returns a file system on which [Preview] reads each journal only once, for tools that
// visit many logs of a stopped broker. It is not safe for concurrent use.
func Caching(fsys vfs.FS) vfs.FS { return &cachingFS{fsys, make(map[string]*Contents)} }

type cachingFS struct {
	vfs.FS
	contents map[string]*Contents // by directory
}

// readParent reads the journal to which the log in dir belongs.
func readParent(fsys vfs.FS, dir string) (c *Contents, err error) {
	parent := filepath.Join(dir, "..")
	cache, ok := fsys.(*cachingFS)
	if !ok {
		return Read(fsys, parent)
	}
	if cache.contents[parent] == nil {
		cache.contents[parent], err = Read(cache.FS, parent)
	}
	return cache.contents[parent], err
}

type previewFS struct {
	vfs.FS
	dir         string
	patches     map[string][]patch // by path
	mayHaveLost bool
}

// ReadDir implements [vfs.FS].
func (p *previewFS) ReadDir(dir string) ([]string, error) {
	names, err := p.FS.ReadDir(dir)
	if i, found := slices.BinarySearch(names, LossMarkerFile); err == nil && dir == p.dir && p.mayHaveLost && !found {
		names = slices.Insert(names, i, LossMarkerFile)
	}
	return names, err
}

// Open implements [vfs.FS].
func (p *previewFS) Open(name string) (vfs.File, error) {
	f, err := p.FS.Open(name)
	if patches := p.patches[name]; err == nil && patches != nil {
		return patchedFile{f, patches}, nil
	}
	return f, err
}

type patchedFile struct {
	vfs.File
	patches []patch
}

// Size implements [vfs.File].
func (f patchedFile) Size() (int64, error) {
	size, err := f.File.Size()
	for _, p := range f.patches {
		size = max(size, p.pos+int64(len(p.data)))
	}
	return size, err
}

// ReadAt implements [vfs.File].
func (f patchedFile) ReadAt(b []byte, pos int64) (int, error) {
	n, err := f.File.ReadAt(b, pos)
	if err != nil && !errors.Is(err, io.EOF) {
		return n, err
	}
	clear(b[n:])
	for _, p := range f.patches {
		end := min(p.pos+int64(len(p.data)), pos+int64(len(b)))
		if from := max(p.pos, pos); from < end {
			copy(b[from-pos:], p.data[from-p.pos:end-p.pos])
		}
		n = int(max(int64(n), end-pos))
	}
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

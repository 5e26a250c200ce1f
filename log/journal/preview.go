package journal

import (
	"errors"
	"io"
	"slices"

	"github.com/samsalog/samsa/log/vfs"
)

// Preview returns a file system on which the log in dir reads as it would after [FS.Replay]. It
// writes nothing, and holds the log's entries in memory.
func (f FS) Preview(dir string, m Membership, synced int64) (vfs.FS, Result, error) {
	p := &previewFS{FS: f.FS, patches: make(map[string][]patch)}
	result, err := f.restore(dir, m, synced, func(path string, _ vfs.File, next patch, _ bool) error {
		if len(next.data) > 0 {
			p.patches[path] = append(p.patches[path], patch{next.pos, slices.Clone(next.data)})
		}
		return nil
	})
	return p, result, err
}

type previewFS struct {
	vfs.FS
	patches map[string][]patch // by path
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

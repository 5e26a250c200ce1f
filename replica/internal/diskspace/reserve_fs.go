package diskspace

import (
	"bytes"
	"path/filepath"

	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/log/vfs"
)

// labelFile is the first file in a new replica's directory. See package datadir.
const labelFile = "partition"

// keyIndexDir is the directory of a replica's index by key. See package keyindex.
const keyIndexDir = "keys"

// RemovalQueue implements [removal.Provider].
func (r *Reserve) RemovalQueue() *removal.Queue { return r.Removals }

// retryAfterRemovals handles the result of a call. While the disk is full, it removes queued files and repeats it.
func (r *Reserve) retryAfterRemovals(err error, call func() error) error {
	if !vfs.DiskFull(err) || !r.Removals.HasReady() {
		return err
	}
	r.Removals.RemoveWhile(func() bool {
		err = call()
		return vfs.DiskFull(err)
	})
	return err
}

// retry handles the result of a call that adds n bytes to the named file. If the disk is full even without the
// queued files, it repeats the call with the file's share of the reserve.
func (r *Reserve) retry(err error, name string, n int, call func() error) error {
	err = r.retryAfterRemovals(err, call)
	if !vfs.DiskFull(err) || r.isNewLabel(name) {
		return err
	}
	share := 1.0 // any file may have a directory entry, because retention starts an empty segment
	if path, relErr := filepath.Rel(r.dir, name); relErr == nil && n > 0 {
		share = shareOf(path, r.recovering.Load())
	}
	if share == 0 { // this may be a write that Lend is repeating
		return err
	}
	return r.Lend(err, int64(n), share, call)
}

// isNewLabel reports whether writing the named file creates a replica, which frees no space.
func (r *Reserve) isNewLabel(name string) bool {
	dir, base := filepath.Split(name)
	return base == labelFile+".tmp" && fileSize(r.Disk, dir+labelFile) == 0
}

// Open implements [vfs.FS].
func (r *Reserve) Open(name string) (vfs.File, error) {
	f, err := r.Disk.Open(name)
	if err != nil {
		return nil, err
	}
	return &borrowingFile{f, r, name}, nil
}

// Create implements [vfs.FS].
func (r *Reserve) Create(name string) (vfs.File, error) {
	var f vfs.File
	create := func() (err error) {
		f, err = r.Disk.Create(name)
		return err
	}
	if err := r.retry(create(), name, 0, create); err != nil {
		return nil, err
	}
	return &borrowingFile{f, r, name}, nil
}

// MkdirAll implements [vfs.FS].
func (r *Reserve) MkdirAll(dir string) error {
	mkdir := func() error { return r.Disk.MkdirAll(dir) }
	return r.retryAfterRemovals(mkdir(), mkdir)
}

// Rename implements [vfs.FS].
func (r *Reserve) Rename(from, to string) error {
	defer r.refill()
	rename := func() error { return r.Disk.Rename(from, to) }
	return r.retry(rename(), to, 0, rename)
}

// Remove implements [vfs.FS].
func (r *Reserve) Remove(name string) error {
	defer r.refill()
	return r.Disk.Remove(name)
}

// A borrowingFile is an open file of a [Reserve].
type borrowingFile struct {
	vfs.File
	reserve *Reserve
	name    string
}

func (f *borrowingFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if err == nil || isPreallocation(p) {
		return n, err
	}
	err = f.reserve.retry(err, f.name, len(p), func() (err error) {
		n, err = f.File.WriteAt(p, off)
		return err
	})
	return n, err
}

// Close frees the space of a file that was removed while it was open.
func (f *borrowingFile) Close() error {
	defer f.reserve.refill()
	return f.File.Close()
}

// isPreallocation reports whether p holds the zeros that a log writes ahead, and can do without.
func isPreallocation(p []byte) bool {
	return len(p) >= minMargin && len(bytes.TrimLeft(p, "\x00")) == 0
}

package log

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// Small-file format
//
// A small file is replaced as a whole: written beside itself, synced, renamed,
// and the directory synced. All integers are big-endian.
//
//	byte  0       4     6     8        12      16
//	      +-------+-----+-----+--------+-------+---------
//	      | magic | ver |zero | length | crc   | payload
//	      +-------+-----+-----+--------+-------+---------
//
//	magic    uint32  which file this is
//	ver      uint16  of the payload; a reader refuses a greater one. The head is the
//	                 same in all versions, so that a damaged version is told from a
//	                 later one
//	zero     uint16  must be 0
//	length   uint32  of the payload; nothing may follow it
//	crc      uint32  CRC-32C of bytes 0 to 11 and of the payload
const (
	fileHeader  = 16
	fileLength  = 8
	fileCRC     = 12
	maxFileSize = 1 << 30
	tempSuffix  = ".tmp"

	maxMemReplaceSize = 256 << 10 // largest file that is written with MemFS.Replace
)

func syncFile(f File) error {
	if err := f.Sync(); err != nil {
		return &fsutil.SyncError{Err: err}
	}
	return nil
}

// WriteFile durably replaces a small file in one step. After a crash the file has either the
// old payload or the new one. Calls for one name must not overlap.
//
// If a sync fails, the error matches [ErrFailed]. Then repeat the call only in a new process,
// because this one could take lost data for durable.
func WriteFile(fsys FS, name string, magic uint32, version uint16, payload []byte) error {
	if len(payload) > maxFileSize {
		return fmt.Errorf("log: %s: %d bytes are too many for one file", filepath.Base(name), len(payload))
	}
	b := smallFile(magic, version, payload)
	if m, ok := fsys.(*MemFS); ok && len(b) <= maxMemReplaceSize {
		return m.Replace(name, b) // as below, in less time
	}
	if err := writeTemp(fsys, name, b, true); err != nil {
		return err
	}
	if err := fsys.Rename(name+tempSuffix, name); err != nil {
		return err
	}
	return SyncDir(fsys, filepath.Dir(name))
}

// writeTemp writes what a file is to hold beside it.
func writeTemp(fsys FS, name string, b []byte, sync bool) error {
	temp := name + tempSuffix
	f, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(b, 0); err != nil {
		return errors.Join(err, f.Close(), fsys.Remove(temp))
	}
	if sync {
		err = syncFile(f)
	}
	return errors.Join(err, f.Close())
}

// smallFile returns the bytes of a small file.
func smallFile(magic uint32, version uint16, payload []byte) []byte {
	b := make([]byte, fileHeader, fileHeader+len(payload))
	binary.BigEndian.PutUint32(b, magic)
	binary.BigEndian.PutUint16(b[4:], version)
	binary.BigEndian.PutUint32(b[fileLength:], uint32(len(payload)))
	b = append(b, payload...)
	binary.BigEndian.PutUint32(b[fileCRC:], fileChecksum(b))
	return b
}

// writeUnsynced writes a small file that a crash may take, or tear: its checksum
// tells.
func writeUnsynced(fsys FS, name string, magic uint32, version uint16, payload []byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(smallFile(magic, version, payload), 0)
	return errors.Join(err, f.Close())
}

// ReadFile returns the payload that [WriteFile] has written. If the file does not exist, the
// error matches [fs.ErrNotExist]. If the file has a later version, the error matches
// [ErrNewer]. If the file is damaged, the error matches [ErrCorrupt].
func ReadFile(fsys FS, name string, magic uint32, version uint16) ([]byte, error) {
	b, err := readWhole(fsys, name, fileHeader+maxFileSize)
	if err != nil {
		return nil, err
	}
	bad := func(reason string) error {
		return &CorruptError{File: filepath.Base(name), Offset: -1, Reason: reason}
	}
	switch {
	case len(b) < fileHeader:
		return nil, bad("header")
	case binary.BigEndian.Uint32(b) != magic:
		return nil, bad("magic")
	case int64(binary.BigEndian.Uint32(b[fileLength:])) != int64(len(b)-fileHeader):
		return nil, bad("length")
	case binary.BigEndian.Uint32(b[fileCRC:]) != fileChecksum(b):
		return nil, bad("checksum")
	case binary.BigEndian.Uint16(b[4:]) > version:
		return nil, fmt.Errorf("%s: %w", filepath.Base(name), ErrNewer)
	case binary.BigEndian.Uint16(b[6:]) != 0:
		return nil, bad("reserved bytes")
	}
	return b[fileHeader:], nil
}

func fileChecksum(b []byte) uint32 {
	head := checksum(b[:fileCRC])
	return updateChecksum(head, b[fileHeader:])
}

// readWhole reads a file of at most limit bytes.
func readWhole(fsys FS, name string, limit int64) ([]byte, error) {
	b, err := readPrefix(fsys, name, limit+1) // one that is longer has that byte
	if err == nil && int64(len(b)) > limit {
		return nil, &CorruptError{File: filepath.Base(name), Offset: -1, Reason: "size"}
	}
	return b, err
}

// readPrefix reads what a file begins with: limit bytes of it at most.
func readPrefix(fsys FS, name string, limit int64) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(size, limit))
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b[:n], nil
}

// A SmallFile is one of the files that [WriteFiles] writes.
type SmallFile struct {
	Name    string
	Magic   uint32
	Version uint16
	Payload []byte
}

// WriteFiles does for many files what [WriteFile] does for one. It writes all of them before it
// syncs the first, and syncs each directory once. So a disk can do much of the work together. All
// names must be different.
//
// errs has an element for each file. WriteFiles leaves out the files that have an error already. It
// returns errs with the errors of the others.
//
// WriteFiles calls each for every step. each calls do with 0 to n-1, and returns when all these calls
// have returned. If they overlap, so do the syncs.
func WriteFiles(fsys FS, files []SmallFile, errs []error, each func(n int, do func(i int))) []error {
	forAll := func(do func(f *SmallFile) error) {
		each(len(files), func(i int) {
			if errs[i] == nil {
				errs[i] = do(&files[i])
			}
		})
	}
	if _, ok := fsys.(*MemFS); ok { // which has nothing to sync
		forAll(func(f *SmallFile) error { return WriteFile(fsys, f.Name, f.Magic, f.Version, f.Payload) })
		return errs
	}
	forAll(func(f *SmallFile) error {
		return writeTemp(fsys, f.Name, smallFile(f.Magic, f.Version, f.Payload), false)
	})
	forAll(func(f *SmallFile) error { return syncNamed(fsys, f.Name+tempSuffix) })
	forAll(func(f *SmallFile) error { return fsys.Rename(f.Name+tempSuffix, f.Name) })
	syncDirs(fsys, files, errs, each)
	return errs
}

// syncNamed syncs a file that is closed.
func syncNamed(fsys FS, name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	if err := syncFile(f); err != nil {
		_ = f.Close() // the file is not to be trusted anyway
		return err
	}
	return f.Close()
}

// syncDirs syncs the directories of the files that have no error yet.
func syncDirs(fsys FS, files []SmallFile, errs []error, each func(n int, do func(i int))) {
	place := make(map[string]int)
	var dirs []string
	for i, f := range files {
		dir := filepath.Dir(f.Name)
		if _, known := place[dir]; !known && errs[i] == nil {
			place[dir] = len(dirs)
			dirs = append(dirs, dir)
		}
	}
	synced := make([]error, len(dirs))
	each(len(dirs), func(i int) { synced[i] = SyncDir(fsys, dirs[i]) })
	for i, f := range files {
		if errs[i] == nil {
			errs[i] = synced[place[filepath.Dir(f.Name)]]
		}
	}
}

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
// A small file is replaced atomically: the new contents are written to a temporary file, which is
// synced and renamed, and then the directory is synced. All integers are big-endian.
//
//	byte  0       4     6     8        12      16
//	      +-------+-----+-----+--------+-------+---------
//	      | magic | ver |zero | length | crc   | payload
//	      +-------+-----+-----+--------+-------+---------
//
//	magic    uint32  identifies the kind of file
//	ver      uint16  payload version; a reader rejects a newer one. The header is the
//	                 same in all versions, so that the CRC distinguishes a newer
//	                 version from a corrupt version field
//	zero     uint16  must be 0
//	length   uint32  payload size; nothing may follow the payload
//	crc      uint32  CRC-32C of bytes 0 to 11 and of the payload
const (
	smallFileHeaderSize = 16
	smallFileLengthPos  = 8
	smallFileCRCPos     = 12
	maxSmallFileSize    = 1 << 30
	tempSuffix          = ".tmp"

	maxMemFSReplaceSize = 256 << 10 // largest file that is written with MemFS.Replace
)

func syncFile(f File) error {
	if err := f.Sync(); err != nil {
		return &fsutil.SyncError{Err: err}
	}
	return nil
}

// WriteFile atomically and durably replaces a small file. After a crash the file has either the old
// payload or the new one. Calls for the same name must not run concurrently.
//
// If a sync fails, the error matches [ErrFailed]. Retry only in a new process, because this one
// could mistake lost data for durable data.
func WriteFile(fsys FS, name string, magic uint32, version uint16, payload []byte) error {
	if len(payload) > maxSmallFileSize {
		return fmt.Errorf("log: %s: %d bytes are too many for one file", filepath.Base(name), len(payload))
	}
	return replaceFile(fsys, name, encodeSmallFile(magic, version, payload))
}

// replaceFile atomically and durably replaces the contents of a file with b.
func replaceFile(fsys FS, name string, b []byte) error {
	if m, ok := fsys.(*MemFS); ok && len(b) <= maxMemFSReplaceSize {
		return m.Replace(name, b) // fast path with the same effect
	}
	if err := writeTempFile(fsys, name, b, true); err != nil {
		return err
	}
	if err := fsys.Rename(name+tempSuffix, name); err != nil {
		return err
	}
	return SyncDir(fsys, filepath.Dir(name))
}

// writeTempFile writes b to the temporary file for name, and optionally syncs it.
func writeTempFile(fsys FS, name string, b []byte, sync bool) error {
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

// encodeSmallFile returns the header and payload of a small file.
func encodeSmallFile(magic uint32, version uint16, payload []byte) []byte {
	b := make([]byte, smallFileHeaderSize, smallFileHeaderSize+len(payload))
	binary.BigEndian.PutUint32(b, magic)
	binary.BigEndian.PutUint16(b[4:], version)
	binary.BigEndian.PutUint32(b[smallFileLengthPos:], uint32(len(payload)))
	b = append(b, payload...)
	binary.BigEndian.PutUint32(b[smallFileCRCPos:], smallFileChecksum(b))
	return b
}

// writeSmallFileUnsynced writes a small file in place without syncing it. A crash may lose the file
// or tear it, which the checksum detects.
func writeSmallFileUnsynced(fsys FS, name string, magic uint32, version uint16, payload []byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(encodeSmallFile(magic, version, payload), 0)
	return errors.Join(err, f.Close())
}

// ReadFile returns the payload of a file written by [WriteFile]. The error matches [fs.ErrNotExist]
// if the file does not exist, [ErrNewer] if its version is greater than version, and [ErrCorrupt]
// if it is corrupt.
func ReadFile(fsys FS, name string, magic uint32, version uint16) ([]byte, error) {
	b, err := readWholeFile(fsys, name, smallFileHeaderSize+maxSmallFileSize)
	if err != nil {
		return nil, err
	}
	return decodeSmallFile(b, name, magic, version)
}

// decodeSmallFile returns the payload of b, the contents of the named small file.
func decodeSmallFile(b []byte, name string, magic uint32, version uint16) ([]byte, error) {
	bad := func(reason string) error {
		return &CorruptError{File: filepath.Base(name), Offset: -1, Reason: reason}
	}
	switch {
	case len(b) < smallFileHeaderSize:
		return nil, bad("header")
	case binary.BigEndian.Uint32(b) != magic:
		return nil, bad("magic")
	case int64(binary.BigEndian.Uint32(b[smallFileLengthPos:])) != int64(len(b)-smallFileHeaderSize):
		return nil, bad("length")
	case binary.BigEndian.Uint32(b[smallFileCRCPos:]) != smallFileChecksum(b):
		return nil, bad("checksum")
	case binary.BigEndian.Uint16(b[4:]) > version:
		return nil, fmt.Errorf("%s: %w", filepath.Base(name), ErrNewer)
	case binary.BigEndian.Uint16(b[6:]) != 0:
		return nil, bad("reserved bytes")
	}
	return b[smallFileHeaderSize:], nil
}

func smallFileChecksum(b []byte) uint32 {
	head := checksum(b[:smallFileCRCPos])
	return updateChecksum(head, b[smallFileHeaderSize:])
}

// readWholeFile reads an entire file. A file of more than limit bytes is reported as corrupt.
func readWholeFile(fsys FS, name string, limit int64) ([]byte, error) {
	b, err := readFilePrefix(fsys, name, limit+1) // the extra byte reveals an oversized file
	if err == nil && int64(len(b)) > limit {
		return nil, &CorruptError{File: filepath.Base(name), Offset: -1, Reason: "size"}
	}
	return b, err
}

// readFilePrefix reads at most limit bytes from the start of a file.
func readFilePrefix(fsys FS, name string, limit int64) ([]byte, error) {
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

// WriteFiles is like [WriteFile] for many files, which must have distinct names. It writes all of
// them before syncing any, and syncs each directory once, so that the disk can batch the work.
//
// errs has one element per file. WriteFiles skips the files whose element is already non-nil,
// stores the errors of the other files, and returns errs.
//
// The function each runs one phase: it must call do(i) for every i from 0 to n-1, and return once
// all those calls have returned. If it makes the calls concurrently, the syncs run concurrently.
func WriteFiles(fsys FS, files []SmallFile, errs []error, each func(n int, do func(i int))) []error {
	forAll := func(do func(f *SmallFile) error) {
		each(len(files), func(i int) {
			if errs[i] == nil {
				errs[i] = do(&files[i])
			}
		})
	}
	if _, ok := fsys.(*MemFS); ok { // nothing to sync, so nothing to batch
		forAll(func(f *SmallFile) error { return WriteFile(fsys, f.Name, f.Magic, f.Version, f.Payload) })
		return errs
	}
	forAll(func(f *SmallFile) error {
		return writeTempFile(fsys, f.Name, encodeSmallFile(f.Magic, f.Version, f.Payload), false)
	})
	forAll(func(f *SmallFile) error { return syncFileByName(fsys, f.Name+tempSuffix) })
	forAll(func(f *SmallFile) error { return fsys.Rename(f.Name+tempSuffix, f.Name) })
	syncDirs(fsys, files, errs, each)
	return errs
}

// syncFileByName opens, syncs and closes a file.
func syncFileByName(fsys FS, name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	if err := syncFile(f); err != nil {
		_ = f.Close() // the sync error takes precedence
		return err
	}
	return f.Close()
}

// syncDirs syncs the directories of the files that have no error yet.
func syncDirs(fsys FS, files []SmallFile, errs []error, each func(n int, do func(i int))) {
	dirIndex := make(map[string]int)
	var dirs []string
	for i, f := range files {
		dir := filepath.Dir(f.Name)
		if _, known := dirIndex[dir]; !known && errs[i] == nil {
			dirIndex[dir] = len(dirs)
			dirs = append(dirs, dir)
		}
	}
	synced := make([]error, len(dirs))
	each(len(dirs), func(i int) { synced[i] = SyncDir(fsys, dirs[i]) })
	for i, f := range files {
		if errs[i] == nil {
			errs[i] = synced[dirIndex[filepath.Dir(f.Name)]]
		}
	}
}

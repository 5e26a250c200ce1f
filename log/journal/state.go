package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log/vfs"
)

// State format, version 1
//
// The file "__journal.<ID>", with the ID as 16 hexadecimal digits, says which generations are live.
// It is replaced atomically, and has the header of a log's small files (see log/smallfile.go), with
// the magic 0x534A524E, "SJRN". The payload is:
//
//	first       uint64  the oldest live generation
//	last        uint64  the newest one: first or first + 1
//	committed   int64   for each of the two, a position below which every frame was synced
const (
	baseFileName    = "__journal"
	stateMagic      = 0x534A524E
	stateVersion    = 1
	stateHeaderSize = 16
	statePayload    = 32
	maxStateSize    = 4 << 10 // of any version
	tempSuffix      = ".tmp"
)

func stateFileName(id uint64) string { return fmt.Sprintf("%s.%016x", baseFileName, id) }

// ErrNewer means that the journal was written in a newer format version.
var ErrNewer = errors.New("the journal was written by a newer release")

type state struct {
	first, last uint64
	committed   [2]int64 // by generation, counted from first
}

func (s state) encode() []byte {
	b := make([]byte, stateHeaderSize, stateHeaderSize+statePayload)
	binary.BigEndian.PutUint32(b, stateMagic)
	binary.BigEndian.PutUint16(b[4:], stateVersion)
	binary.BigEndian.PutUint32(b[8:], statePayload)
	for _, field := range []uint64{s.first, s.last, uint64(s.committed[0]), uint64(s.committed[1])} {
		b = binary.BigEndian.AppendUint64(b, field)
	}
	binary.BigEndian.PutUint32(b[12:], stateChecksum(b))
	return b
}

func stateChecksum(b []byte) uint32 { return checksum(append(b[:12:12], b[stateHeaderSize:]...)) }

func decodeState(b []byte, name string) (state, error) {
	if len(b) < stateHeaderSize || binary.BigEndian.Uint32(b) != stateMagic || binary.BigEndian.Uint32(b[12:]) != stateChecksum(b) {
		return state{}, &Damage{File: name, Reason: "bad checksum"}
	}
	if binary.BigEndian.Uint16(b[4:]) > stateVersion {
		return state{}, ErrNewer
	}
	if b = b[stateHeaderSize:]; len(b) == statePayload {
		field := func(i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
		if s := (state{field(0), field(1), [2]int64{int64(field(2)), int64(field(3))}}); s.first <= s.last && s.last-s.first <= 1 {
			return s, nil
		}
	}
	return state{}, &Damage{File: name, Reason: "invalid fields"}
}

// readState returns a [*Damage] if the file is missing, unreadable or corrupt.
func readState(fsys vfs.FS, dir string, id uint64) (state, error) {
	name := stateFileName(id)
	f, err := fsys.Open(filepath.Join(dir, name))
	if err != nil {
		return state{}, asDamage(err, name)
	}
	defer f.Close()
	b := make([]byte, maxStateSize)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return state{}, asDamage(err, name)
	}
	return decodeState(b[:n], name)
}

func writeState(fsys vfs.FS, dir string, id uint64, s state) error {
	name := filepath.Join(dir, stateFileName(id))
	f, err := fsys.Create(name + tempSuffix)
	if err != nil {
		return err
	}
	if err := errors.Join(writeAndSync(f, s.encode(), 0), f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(name+tempSuffix, name); err != nil {
		return err
	}
	return vfs.SyncDir(fsys, dir)
}

func writeAndSync(f vfs.File, b []byte, pos int64) error {
	if _, err := f.WriteAt(b, pos); err != nil {
		return err
	}
	return syncFile(f)
}

// syncFile returns an error that matches [vfs.ErrFailed], and so is never transient.
func syncFile(f vfs.File) error {
	if err := f.Sync(); err != nil {
		return fmt.Errorf("%w: %w", vfs.ErrFailed, err)
	}
	return nil
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

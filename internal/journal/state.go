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
// The file "journal" says which generations are live. It is replaced atomically, and has the header
// of a log's small files (see log/smallfile.go), with the magic 0x534A524E, "SJRN". The payload is:
//
//	journal     uint64  the journal's ID
//	first       uint64  the oldest live generation
//	last        uint64  the newest one: first or first + 1
//	committed   int64   every frame of generation first below this position was synced
const (
	stateFileName   = "journal"
	stateMagic      = 0x534A524E
	stateVersion    = 1
	stateHeaderSize = 16
	statePayload    = 32
	maxStateSize    = 4 << 10 // of any version
	tempSuffix      = ".tmp"
)

// ErrNewer means that the journal was written in a newer format version.
var ErrNewer = errors.New("the journal was written by a newer release")

type state struct {
	id, first, last uint64
	committed       int64
}

func (s state) encode() []byte {
	b := make([]byte, stateHeaderSize, stateHeaderSize+statePayload)
	binary.BigEndian.PutUint32(b, stateMagic)
	binary.BigEndian.PutUint16(b[4:], stateVersion)
	binary.BigEndian.PutUint32(b[8:], statePayload)
	for _, field := range []uint64{s.id, s.first, s.last, uint64(s.committed)} {
		b = binary.BigEndian.AppendUint64(b, field)
	}
	binary.BigEndian.PutUint32(b[12:], stateChecksum(b))
	return b
}

func stateChecksum(b []byte) uint32 { return checksum(append(b[:12:12], b[stateHeaderSize:]...)) }

func decodeState(b []byte) (state, error) {
	if len(b) < stateHeaderSize || binary.BigEndian.Uint32(b) != stateMagic || binary.BigEndian.Uint32(b[12:]) != stateChecksum(b) {
		return state{}, &Damage{File: stateFileName, Reason: "bad checksum"}
	}
	if binary.BigEndian.Uint16(b[4:]) > stateVersion {
		return state{}, ErrNewer
	}
	if b = b[stateHeaderSize:]; len(b) == statePayload {
		s := state{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint64(b[16:]), int64(binary.BigEndian.Uint64(b[24:]))}
		if s.first <= s.last && s.last-s.first <= 1 {
			return s, nil
		}
	}
	return state{}, &Damage{File: stateFileName, Reason: "invalid fields"}
}

// readState returns a [*Damage] if the file is missing, unreadable or corrupt.
func readState(fsys vfs.FS, dir string) (state, error) {
	f, err := fsys.Open(filepath.Join(dir, stateFileName))
	if err != nil {
		return state{}, asDamage(err, stateFileName)
	}
	defer f.Close()
	b := make([]byte, maxStateSize)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return state{}, asDamage(err, stateFileName)
	}
	return decodeState(b[:n])
}

func writeState(fsys vfs.FS, dir string, s state) error {
	name := filepath.Join(dir, stateFileName)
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

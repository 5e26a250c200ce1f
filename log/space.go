package log

import (
	"fmt"
	"sync/atomic"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// A Space keeps part of a disk free. A log needs that part even when it takes no more records,
// for checkpoints, the flushed end and a clean stop.
//
// Logs share a Space through their [Config]. If an append would leave too little free space,
// the log refuses it before it writes. The error matches [ErrFull]. When there is enough space
// again, appends succeed again.
//
// A Space asks the disk again when half of the free space may have been used, and whenever
// there is too little. If the disk is no [Roomer], the log writes until the disk is full.
type Space struct {
	fsys    Roomer // nil: not to be had
	dir     string
	reserve int64
	left    atomic.Int64 // bytes that may be appended before it is asked again
}

// NewSpace returns a Space that keeps reserve bytes free on the disk that holds dir.
func NewSpace(fsys FS, dir string, reserve int64) *Space {
	s := &Space{dir: dir, reserve: reserve}
	s.fsys, _ = fsys.(Roomer)
	return s
}

// mostUnasked is how much is appended at most without asking: others write too.
const mostUnasked = 16 << 20

// take says that n bytes are going to be written, or why they must not be.
func (s *Space) take(n int) error {
	if s == nil || s.fsys == nil || s.left.Add(-int64(n)) >= 0 {
		return nil
	}
	room, err := s.fsys.Room(s.dir)
	if err != nil {
		return err
	}
	free := room - s.reserve - int64(n)
	if free < 0 {
		s.left.Store(0)
		return &FullError{Dir: s.dir, Room: room, Reserve: s.reserve}
	}
	s.left.Store(min(free/2, mostUnasked))
	return nil
}

// Ample asks the disk, and reports whether there is plenty of space for records. That is at
// least half of the reserve, in addition to the reserve itself. If the disk is no [Roomer],
// Ample returns true.
func (s *Space) Ample() bool {
	if s == nil || s.fsys == nil {
		return true
	}
	room, err := s.fsys.Room(s.dir)
	return err == nil && room-s.reserve >= s.reserve/2
}

// Shortage asks the disk, and returns how many bytes to delete before records are refused. If
// four times the reserve is free, or if the disk is no [Roomer], it returns 0. Otherwise it
// returns what is missing to five times the reserve.
func (s *Space) Shortage() int64 {
	if s == nil || s.fsys == nil {
		return 0
	}
	room, err := s.fsys.Room(s.dir)
	if err != nil || room >= 4*s.reserve {
		return 0
	}
	return 5*s.reserve - room
}

// A FullError says that a disk has too little free space. It matches [ErrFull]. It also matches
// syscall.ENOSPC, the error of a disk that is completely full.
type FullError struct {
	Dir     string
	Room    int64 // bytes that are free
	Reserve int64 // bytes that must stay free
}

func (e *FullError) Error() string {
	return fmt.Sprintf("log: the disk of %s is full: %d bytes are free, and %d are kept free; delete files, or let topics keep less", e.Dir, e.Room, e.Reserve)
}

// Is makes errors.Is(err, ErrFull) true.
func (e *FullError) Is(target error) bool {
	return target == ErrFull || target == error(fsutil.ErrNoSpace)
}

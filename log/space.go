package log

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/samsalog/samsa/log/internal/fsutil"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/removal"
)

// A Space keeps a reserve of free disk space. A log needs the reserve for its checkpoints and for a
// clean shutdown, even when it accepts no more records.
//
// Logs share a Space through their [Config]. An append that would cut into the reserve is rejected
// with [ErrFull] before anything is written. Appends succeed again once space has been freed.
// Transaction markers may use half of the reserve, because retention stops at an open transaction.
//
// Appends that can wait may be refused earlier, so that the others still fit; see [Space.Claim].
//
// A Space queries the file system again once half of the available space may have been used, and on
// every append while space is short. If the FS is not a [Roomer], logs write until the disk is
// full.
type Space struct {
	fsys                Roomer            // nil if the FS cannot report its free space
	lender              lender            // nil if the FS is none
	pledger             journal.Pledger   // nil if the FS is none
	suspender           journal.Suspender // nil if the FS is none
	removals            *removal.Queue    // nil unless the FS provides one
	dir                 string
	reserveBytes        int64
	marginBytes         int64
	claimedBytes        atomic.Int64
	lastFree            atomic.Int64 // the result of the latest query
	bytesUntilNextCheck atomic.Int64 // bytes that may be appended before the next query
	plentiful           atomic.Bool  // the last query found no shortage
}

// A lender is a broker's file system. It holds a second reserve in a file, where other programs cannot
// take it. The methods are documented in replica/internal/diskspace.
type lender interface {
	Roomer
	Lendable(share float64) int64
	Lend(err error, n int64, share float64, write func() error) error
}

// These are the fractions of a reserve that writes may use. Each leaves space for the next.
const (
	privilegedLogShare = 0.25 // for Config.UseReservedDiskSpace
	markerShare        = 0.5
	compactionShare    = 0.875 // only until the original segments are removed

	// A write buffer needs these only if another program takes the space that was pledged to it.
	lateWriteShare    = markerShare
	cleanupWriteShare = compactionShare // before the log frees space
)

// NewSpace returns a Space that keeps reserve bytes free on the disk that holds dir.
func NewSpace(fsys FS, dir string, reserve int64) *Space {
	s := &Space{dir: resolveDir(fsys, dir), reserveBytes: reserve}
	s.fsys, _ = fsys.(Roomer)
	s.lender, _ = fsys.(lender)
	s.pledger, _ = fsys.(journal.Pledger)
	s.suspender, _ = fsys.(journal.Suspender)
	s.removals = removal.QueueOf(fsys)
	s.lastFree.Store(math.MaxInt64)
	return s
}

// removalQueue returns the queue of the log's broker, or nil if the log removes its files itself.
func (l *Log) removalQueue() *removal.Queue {
	if l.cfg.Space == nil {
		return nil
	}
	return l.cfg.Space.removals
}

// maxBytesBetweenSpaceChecks limits the bytes appended between two queries, because other programs
// use the disk too.
const maxBytesBetweenSpaceChecks = 16 << 20

// accountForWrite accounts for a write of n bytes, or returns an error if the write would cut into
// the reserve.
func (s *Space) accountForWrite(n int) error {
	if s == nil || s.fsys == nil || s.bytesUntilNextCheck.Add(-int64(n)) >= 0 {
		return nil
	}
	free, err := s.query(int64(n))
	if err == nil && free-int64(n) < s.reserveBytes {
		return &FullError{Dir: s.dir, Room: free, Reserve: s.reserveBytes}
	}
	return err
}

// query returns the free space. It schedules the next query for when n bytes have been written, and half
// of those that then remain before the margin or, within the margin, before the reserve.
func (s *Space) query(n int64) (free int64, err error) {
	if free, err = s.removals.MakeRoom(s.fsys, s.dir, s.limit()+n); err != nil {
		return 0, err
	}
	s.lastFree.Store(free)
	s.plentiful.Store(s.shortage(free) == 0)
	floor := s.limit()
	if free < floor {
		floor = s.reserveBytes
	}
	s.bytesUntilNextCheck.Store(min(max(free-n-floor, 0)/2, maxBytesBetweenSpaceChecks))
	return free, nil
}

// accountWithoutQuery is like accountForWrite, but returns false where that would query the file system.
func (s *Space) accountWithoutQuery(n int) bool {
	return s.bytesUntilNextCheck.Add(-int64(n)) >= 0
}

// allowsBuffering reports whether logs may write late. That needs a reserve, and enough free space that
// the reserve is unlikely to be used.
func (s *Space) allowsBuffering() bool {
	if s == nil || s.pledger == nil || !s.plentiful.Load() {
		return false
	}
	return s.suspender == nil || !s.suspender.SuspendsBuffering()
}

// queryDue reports whether the next append will query the file system.
func (s *Space) queryDue() bool { return s != nil && s.bytesUntilNextCheck.Load() <= 0 }

// writePledged calls write for buffered bytes with a pledge of n bytes. If the disk is full, it repeats
// the call with that space, and with up to the given share of the reserve.
func (s *Space) writePledged(n int, share float64, write func() error) error {
	err := write()
	if !NoRoom(err) {
		return err
	}
	s.plentiful.Store(false) // another program has taken the space
	s.bytesUntilNextCheck.Store(0)
	return s.pledger.Redeem(err, int64(n), share, write)
}

// CheckSpace returns an error that matches [ErrFull] if the log's [Space] would now reject b.
func (l *Log) CheckSpace(b Batch) error {
	if err := l.accountForAppend(b); NoRoom(err) {
		return err
	}
	return nil // the append handles a disk that cannot report its free space
}

// accountForAppend is [Space.accountForWrite] for batches, which may have a share of the reserve.
func (l *Log) accountForAppend(batches []byte) error {
	s := l.cfg.Space
	err := s.accountForWrite(len(batches))
	if err == nil {
		return nil
	}
	if full, ok := errors.AsType[*FullError](err); ok {
		n, share := int64(len(batches)), l.reserveShare(batches)
		if share > 0 && (full.Room-n >= int64((1-share)*float64(full.Reserve)) || s.lender != nil && s.lender.Lendable(share) >= n) {
			return nil
		}
	}
	return err
}

// reserveShare returns the fraction of a reserve that an append of batches may use.
func (l *Log) reserveShare(batches []byte) float64 {
	switch {
	case onlyControlBatches(batches):
		return markerShare
	case l.cfg.UseReservedDiskSpace:
		return privilegedLogShare
	}
	return 0
}

// retryWithReserve handles the error of a write of n bytes. If the disk is full, it repeats the write
// with up to the given share of the lender's reserve.
func (s *Space) retryWithReserve(err error, n int, share float64, write func() error) error {
	if s == nil || s.lender == nil || !NoRoom(err) {
		return err
	}
	s.bytesUntilNextCheck.Store(0) // another program has taken the space
	if share == 0 {
		return err
	}
	return s.lender.Lend(err, int64(n), share, write)
}

func onlyControlBatches(batches []byte) bool {
	for len(batches) > 0 {
		b, rest, err := SplitBatch(batches)
		if err != nil || !b.Control() {
			return false
		}
		batches = rest
	}
	return true
}

// Usable returns the free space above the reserve and the margin, which may be negative. It queries the
// file system, and returns math.MaxInt64 if the FS is not a [Roomer].
func (s *Space) Usable() (int64, error) {
	if s == nil || s.fsys == nil {
		return math.MaxInt64, nil
	}
	free, err := s.fsys.Room(s.dir)
	if err != nil {
		return 0, err
	}
	if s.InMargin() && free >= s.limit() {
		s.bytesUntilNextCheck.Store(0) // it counts toward the reserve
		s.lastFree.Store(free)
	}
	return free - s.limit(), nil
}

// Ample reports whether [Space.Usable] is at least half of the reserve.
func (s *Space) Ample() bool {
	usable, err := s.Usable()
	return s == nil || err == nil && usable >= s.reserveBytes/2
}

// Shortage returns how many bytes should be deleted to keep the disk from filling up. If [Space.Usable]
// is below three times the reserve, that is the amount needed to reach four times the reserve.
// Otherwise, or if the free space cannot be determined, it is 0.
func (s *Space) Shortage() int64 {
	if s == nil || s.fsys == nil {
		return 0
	}
	free, err := s.fsys.Room(s.dir)
	if err != nil {
		return 0
	}
	return s.shortage(free)
}

func (s *Space) shortage(free int64) int64 {
	usable := free - s.limit()
	if usable >= 3*s.reserveBytes {
		return 0
	}
	return 4*s.reserveBytes - usable
}

// A FullError reports that a disk has too little free space. It matches [ErrFull], and also
// syscall.ENOSPC, like the error from a disk that is completely full.
type FullError struct {
	Dir     string
	Room    int64 // free bytes
	Reserve int64 // bytes that must stay free
}

func (e *FullError) Error() string {
	return fmt.Sprintf("log: the disk of %s is full: %d bytes are free, and %d are kept free; delete files, or let topics keep less", e.Dir, e.Room, e.Reserve)
}

// Is makes errors.Is(err, ErrFull) true.
func (e *FullError) Is(target error) bool {
	return target == ErrFull || target == error(fsutil.ErrNoSpace)
}

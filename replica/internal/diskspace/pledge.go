package diskspace

import (
	"math"

	"github.com/samsalog/samsa/log/journal"
)

// A broker acknowledges records that are only in its journal and in a write buffer. Their segment must
// be able to take them later, even if another program fills the disk meanwhile. So the reserve has an
// additional part for write buffers, and no other write can borrow the bytes that it has pledged to them.

var (
	_ journal.Pledger   = (*Reserve)(nil)
	_ journal.Suspender = (*Reserve)(nil)
)

// SetBufferSpace sets how many bytes may be pledged, and grows the file for them. If that fails, the
// previous amount stays. [Reserve.Resize] syncs the file, and shrinks it after a reduction.
func (r *Reserve) SetBufferSpace(n int64) error {
	if n == r.bufferSpace.Load() {
		return nil
	}
	r.acquire()
	defer r.release()
	if n > r.bufferSpace.Load() {
		size := max(r.sizeWithoutBuffers, minReserve) + n
		if err := r.grow(size); err != nil {
			return err
		}
		r.target.Store(max(r.target.Load(), size))
	}
	r.bufferSpace.Store(n)
	return nil
}

// Pledge implements [journal.Pledger]. Any space that is lent reduces the amount that can be pledged.
func (r *Reserve) Pledge(n int64) bool {
	lent := r.peak.Load() - r.held.Load()
	if r.pledged.Add(n) > r.bufferSpace.Load()-max(lent, 0) {
		r.pledged.Add(-n)
		return false
	}
	return true
}

// Unpledge implements [journal.Pledger].
func (r *Reserve) Unpledge(n int64) { r.pledged.Add(-n) }

// Redeem implements [journal.Pledger].
func (r *Reserve) Redeem(err error, n int64, share float64, write func() error) error {
	return r.lend(err, n, func() int64 { return r.surplus(share) + n }, write)
}

// SuspendsBuffering implements [journal.Suspender].
func (r *Reserve) SuspendsBuffering() bool { return r.Suspend != nil && r.Suspend() }

// Room implements [vfs.SpaceReporter]. Pledged bytes count as used.
func (r *Reserve) Room(dir string) (int64, error) {
	free, err := r.Disk.Room(dir)
	if err != nil || free == math.MaxInt64 { // unknown
		return free, err
	}
	return max(free-r.pledged.Load(), 0), nil
}

package replicatest

import (
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/log/removal"
)

// bufferSpaceBytes is enough for the write buffers of a few logs, so that the others write through.
const bufferSpaceBytes = 16 << 10

// A bufferReserve lets the logs of a process write their segments late. It stands for a reserve whose
// space another program always takes, so a late write to a full disk fails.
type bufferReserve struct {
	*logtest.Disk
	pledged  int64
	removals *removal.Queue
}

// RemovalQueue implements [removal.Provider].
func (r *bufferReserve) RemovalQueue() *removal.Queue { return r.removals }

var _ journal.Pledger = (*bufferReserve)(nil)

// Pledge, Unpledge and Redeem implement [journal.Pledger].
func (r *bufferReserve) Pledge(n int64) bool {
	if r.pledged+n > bufferSpaceBytes {
		return false
	}
	r.pledged += n
	return true
}

func (r *bufferReserve) Unpledge(n int64) { r.pledged -= n }

func (r *bufferReserve) Redeem(err error, _ int64, _ float64, _ func() error) error { return err }

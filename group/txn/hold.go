package txn

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	// MaxHold is the longest time for which one [HoldRequest] delays a commit.
	MaxHold = time.Second
	// MaxRenewedHold limits a hold that its senders keep renewing.
	MaxRenewedHold = 8 * time.Second
)

// A HoldRequest lets a backup read the cluster between two commits. It goes to all coordinators in one
// partition of the offsets topic, and writes nothing.
//
// With Hold, they delay new commit verdicts, and respond once the earlier ones have all their markers.
// A request that arrives during another sender's hold shares that hold's deadline. Without Hold, they
// respond at once, and end the sender's hold if there is one.
//
// A sender that repeats its request renews the hold for [MaxHold]. Release 0.3.0 keeps the first deadline.
//
// The hold only provides progress. The evidence is the [HoldResponse]: if two responses are equal and
// Settled, no transaction has committed between them, and all earlier ones have their markers. The
// sender must verify that Epoch was still current at the time in question.
type HoldRequest struct {
	Partition partition.PartitionID
	Epoch     log.Epoch // the partition's leader epoch; any other one gets NotCoordinator
	Sender    uint64    // random
	Hold      bool
}

// HoldResponse is the response to a [HoldRequest].
type HoldResponse struct {
	Code partition.Code
	// Version changes with each request to commit, and whenever the coordinators are loaded.
	Version uint64
	// Settled means that every committed transaction has all its markers.
	Settled bool
	// InUse means that there are transactional IDs. Otherwise no transaction has been open for
	// [RandomNameExpiry].
	InUse bool
}

// Committing reports whether the latest transaction has committed but lacks markers, or whether the
// commit of the next one waits for them.
func (c *Coordinator) Committing() bool {
	return c.phase == Decided && c.verdict == Committed || slices.ContainsFunc(c.waiting, func(w waiter) bool {
		end, _ := w.Message.(EndRequest)
		return end.Commit
	})
}

// Layout implements [wire.Message].
func (m *HoldRequest) Layout(c *wire.Codec) {
	c.Int32(&m.Partition)
	c.Int32(&m.Epoch)
	c.Int64(&m.Sender)
	c.Bool(&m.Hold)
}

// Layout implements [wire.Message].
func (m *HoldResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int64(&m.Version)
	c.Bool(&m.Settled)
	c.Bool(&m.InUse)
}

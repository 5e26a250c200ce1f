package txn

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// This file has the coordinator's part of rule T19.

// VerdictCheckInterval is how long a transaction is open before a read asks for its verdict, and how
// often that is repeated while reads must wait. Most transactions end sooner.
const VerdictCheckInterval = 50 * time.Millisecond

// A VerdictRequest asks whether a producer's open transaction has committed. It goes to the
// coordinator that has issued the producer ID, and writes nothing. Only brokers send it.
type VerdictRequest struct {
	Producer Identity // of the transaction's batches
}

// VerdictResponse is the response to a [VerdictRequest].
type VerdictResponse struct {
	Code partition.Code
	// Committing means that a transaction of the producer has the verdict to commit, and may lack
	// markers. Otherwise each one that committed before the request has all its markers.
	Committing bool
}

// OwesCommitMarkers reports whether a transaction of id has the verdict to commit, and some
// participant may not have committed its marker. The verdict need not be final yet.
func (c *Coordinator) OwesCommitMarkers(id Identity) bool {
	return c.phase == Decided && c.verdict == Committed && c.writer == id
}

// Layout implements [wire.Message].
func (m *VerdictRequest) Layout(c *wire.Codec) { layOutIdentity(&m.Producer, c) }

// Layout implements [wire.Message].
func (m *VerdictResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Bool(&m.Committing)
}

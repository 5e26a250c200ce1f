package table

import (
	"time"

	"github.com/samsalog/samsa/internal/cluster/follow"
	"github.com/samsalog/samsa/log"
)

// progress says how much of a partition a table reflects.
type progress struct {
	start    log.Offset // the log start offset
	position log.Offset // the next offset to read
	epoch    log.Epoch  // the latest leader epoch whose log is known to contain the records read
}

// A cursor tracks the reading of one partition. It has two streams of requests: one follows the end
// of the log, and the other sweeps it.
type cursor struct {
	follow.Cursor
	start log.Offset // as in progress
	epoch log.Epoch  // as in progress

	// The cursor has caught up once it reaches target, the stable offset at about targetAt. Only a
	// request that was sent in the current round may set a target.
	target   log.Offset
	targetAt time.Time // zero if there is no target
	round    int

	rebuilding bool // changes must not be published until the cursor has caught up
	suspect    bool // a tombstone may have been missed, so a sweep must follow

	sweeping                bool
	sweepPosition, sweepEnd log.Offset

	// Versions that are read or swept get the current mark. Those below minMark are obsolete.
	mark, minMark int

	following, sweep requestStatus
}

// A request is the part of a fetch that concerns one partition.
type request struct {
	cursor *cursor
	from   log.Offset
	epoch  log.Epoch
	round  int
	mark   int
	sentAt time.Time
}

// nextRequest returns the request that follows the end of the log, for the leader of the given epoch.
func (c *cursor) nextRequest(now time.Time, epoch log.Epoch) request {
	if epoch != c.Source.Epoch {
		c.SetSource(follow.Source{Cluster: c.Source.Cluster, ID: c.Source.ID, Epoch: epoch})
		c.interrupt()
		if c.sweeping { // each replica is compacted at its own pace, so a sweep must read only one
			c.suspectMissedTombstone()
		}
	}
	r := request{cursor: c, from: c.Next, epoch: epoch, round: c.round, sentAt: now}
	if !c.Confirmed && c.Next > c.start {
		r.from--
	}
	return r
}

// nextSweepRequest returns the next request of the sweep, and false if there is none to send.
func (c *cursor) nextSweepRequest() (request, bool) {
	return request{cursor: c, from: max(c.sweepPosition, c.start), epoch: c.Source.Epoch, mark: c.mark}, c.sweeping && c.Confirmed
}

// needsPromptResponse reports whether the table is waiting to learn the state of the log, in which
// case the leader must not wait for new records.
func (c *cursor) needsPromptResponse() bool {
	return !c.Confirmed || c.rebuilding && !c.sweeping && c.targetAt.IsZero()
}

// interrupt records a failed request or a new leader. Anything may have happened to the log since.
func (c *cursor) interrupt() {
	c.Interrupt()
	c.targetAt = time.Time{}
}

// beginRebuild withholds changes until the cursor has reached the current end of the log.
func (c *cursor) beginRebuild() {
	if !c.rebuilding {
		c.rebuilding = true
		c.dropTarget()
	}
}

func (c *cursor) dropTarget() {
	c.targetAt = time.Time{}
	c.round++
}

func (c *cursor) suspectMissedTombstone() {
	c.beginRebuild()
	c.suspect, c.sweeping = true, false
}

package txn

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/offsets"
)

// This file has the coordinator's part of rule T16.

const (
	// MaxStall is how long a transaction may block the readers of healthy partitions while it waits for an
	// unavailable one. Markers take at most two fsyncs, and a disk that needs [MaxWait] for one rules out deferral.
	MaxStall = 2 * MaxWait

	// stallMemory is how long markers that have stalled make the next ones suspect. Without it, one very slow
	// disk would abort every other transaction.
	stallMemory = time.Minute
)

// A queuedTransaction has written batches without a Join, and cannot open before the previous transaction
// has its markers. It is not stored, because its partitions keep asking about it (rule T13).
type queuedTransaction struct {
	started      time.Time
	participants []Participant
}

// markersOverdue reports whether the markers have made no progress for longer than a request waits for them.
func (c *Coordinator) markersOverdue(now time.Time) bool {
	return c.phase == Decided && now.Sub(c.markersProgressedAt) >= MaxWait
}

// markersStalled reports whether the next transaction must stop waiting for the markers.
func (c *Coordinator) markersStalled() bool {
	return c.phase == Decided && c.now.Sub(c.markersProgressedAt) >= MaxStall
}

// mayDefer reports whether the owner's next transaction may defer its Joins. While a participant
// holds up the previous one, its batches would only block the readers of other partitions.
func (c *Coordinator) mayDefer() bool {
	expectsMarkers := c.Completing(c.now) && !c.now.Before(c.suspectUntil)
	return c.phase != Decided || expectsMarkers
}

// enqueue records a partition of the queued transaction.
func (c *Coordinator) enqueue(r *ResolveRequest) {
	if c.queued == nil {
		c.queued = &queuedTransaction{started: c.now.Add(-time.Duration(max(r.AgeMs, 0)) * time.Millisecond)}
	}
	if at, found := slices.BinarySearchFunc(c.queued.participants, r.Participant, compareParticipants); !found {
		c.queued.participants = slices.Insert(c.queued.participants, at, r.Participant)
	}
}

func compareParticipants(a, b Participant) int { return offsets.CompareID(a.Partition, b.Partition) }

// abortQueued aborts the queued transaction. It gets no markers: its partitions abort it as an orphan.
func (c *Coordinator) abortQueued(reason string) {
	c.bump(Aborted)
	c.out.AbortReason = reason
}

// describeQueued makes info describe the queued transaction, with the serial that it would get.
func (c *Coordinator) describeQueued(info *Info) {
	info.Phase, info.Verdict = Open, Unknown
	info.Serial, info.Writer = c.serial+1, c.producer
	info.StartedMs = c.queued.started.UnixMilli()
	info.Participants = slices.Clone(c.queued.participants)
}

package share

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A fetch takes three steps: Acknowledge, Cursor and, once the caller has read from there, Acquire. Other requests may
// run between them.

// Acknowledge applies all of a request except for its fetch, and returns a result for each of its partitions. For
// released, see [FetchResponse].
func (g *Group) Acknowledge(now time.Time, r *FetchRequest) (results []PartitionResult, released int) {
	if r.Undelivered != 0 {
		g.Undo(r.Holder, r.Undelivered)
	}
	results = make([]PartitionResult, len(r.Partitions))
	renewal := &lease{Member: r.Member, Session: r.Session, deadline: now.Add(g.config.LockDuration)}
	for i, in := range r.Partitions {
		code := &results[i].AckCode
		switch {
		case len(in.Acks) == 0 && in.Added:
			moved := func(l *lease) bool { return l.Member == r.Member && l.Session != r.Session }
			g.update(in.ID, func(p *sharePartition) { released += p.releaseIf(moved, g.config.DeliveryLimit) })
		case len(in.Acks) == 0:
		case !validateAcks(in.Acks, r.Renews):
			*code = partition.Malformed
		case r.Renews && !g.config.MayRenew && !validateAcks(in.Acks, false):
			*code = NotAcquired
		default:
			*code = partition.UnknownPartition
			g.update(in.ID, func(p *sharePartition) { *code = p.acknowledge(in.Acks, renewal, g.config.DeliveryLimit) })
		}
	}
	if r.Renews {
		g.wake = times.Earlier(g.wake, renewal.deadline)
	}
	if r.Close {
		released += g.releaseIf(func(l *lease) bool { return l.Member == r.Member && l.Session == r.Session })
	}
	return results, released
}

// Undo takes back the records of a session's fetches, from the serial first up to that of last. They have not reached
// the member, so their delivery does not count.
func (g *Group) Undo(last Holder, first int64) {
	undelivered := func(l *lease) bool {
		return l.Member == last.Member && l.Session == last.Session && first <= l.Serial && l.Serial <= last.Serial
	}
	g.updateAll(func(p *sharePartition) { p.undo(undelivered) })
}

// A Cursor says where a fetch continues in a partition.
type Cursor struct {
	State CursorState
	From  log.Offset // the offset to read

	// End is [Position.End], which the group has reached in the partition's leader epoch Epoch.
	End   log.Offset
	Epoch log.Epoch
}

// A CursorState says whether a partition can be read.
type CursorState uint8

// The states of a [Cursor].
const (
	Unassigned    CursorState = iota // the group does not consume the partition
	Uninitialized                    // see [Group.Initialize]
	Blocked                          // too many records are unfinished
	Readable
)

// Cursor returns the cursor of a partition.
func (g *Group) Cursor(id partition.ID) Cursor {
	p := g.partitions[id]
	switch {
	case p == nil && g.isAssigned(id):
		return Cursor{State: Uninitialized}
	case p == nil:
		return Cursor{}
	}
	from, ok := p.nextOffset(min(g.config.MaxLocks, g.maxRecords(p, 1)))
	if p.full = !ok; p.full {
		return Cursor{State: Blocked, End: p.end, Epoch: p.epoch}
	}
	return Cursor{State: Readable, From: from, End: p.end, Epoch: p.epoch}
}

// Turn orders the partitions of a fetch by rule S10: the one with the lowest result is read and acquired first.
func (g *Group) Turn(id partition.ID) uint64 {
	if p := g.partitions[id]; p != nil {
		return p.turn
	}
	return 0
}

// guaranteedRecords is the number of unfinished records that a partition may have even at the limit on memory.
const guaranteedRecords = 16

// maxRecords returns how many unfinished records the limit on memory grants a partition that wants n more.
func (g *Group) maxRecords(p *sharePartition, n int) int {
	for ; n > 0 && len(p.records)+n > guaranteedRecords; n /= 2 {
		if g.host.Reserve(limits.Offsets, 1+limits.Offsets.Weight(n*unfinishedRecordBytes)) == partition.OK {
			return len(p.records) + n
		}
	}
	return guaranteedRecords
}

// RecordBytes returns the typical size of the group's records, or 0 if that is unknown.
func (g *Group) RecordBytes() int { return g.recordBytes }

// A Start has the offsets at which a group may start in a partition.
type Start struct {
	Created    log.Offset // the metadata offset of the partition's creation
	Earliest   log.Offset
	Configured log.Offset // by the group's [Config]
	Epoch      log.Epoch  // of the leader that has returned them
}

// Initialize sets the first position in a partition. The group skips no record of one that is younger than itself.
func (g *Group) Initialize(id partition.ID, s Start) partition.Code {
	if g.Cursor(id).State != Uninitialized {
		return partition.OK
	}
	if code := g.host.Reserve(limits.Offsets, newPositionWeight); code != partition.OK {
		return code
	}
	if g.host.Predates(s.Created) {
		s.Configured = s.Earliest
	}
	g.setPosition(id, s.Configured, s.Epoch)
	return partition.OK
}

// Acquire leases records of an offer to a fetch, and deducts them from its quota.
func (g *Group) Acquire(now time.Time, fetch Holder, id partition.ID, o Offer, quota *Quota) (acquired []Range) {
	var bytes, records int64
	for _, b := range o.Batches {
		bytes, records = bytes+int64(b.Bytes), records+int64(b.Next-b.First)
	}
	l := &lease{Holder: fetch, deadline: now.Add(g.config.LockDuration)}
	g.update(id, func(p *sharePartition) {
		a := acquisition{
			sharePartition: p, lease: l, quota: quota,
			deliveryLimit: g.config.DeliveryLimit, maxLocks: g.config.MaxLocks, maxRecords: g.maxRecords(p, int(min(records, maxStateBytes))),
		}
		bytesBefore := quota.Bytes
		acquired = a.run(o)
		p.backlog = p.end < o.To || p.end == o.To && o.More
		leavesHalf := quota.taken <= quota.Records && quota.Bytes >= bytesBefore/2
		keepsTurn := !p.backlog && leavesHalf && !quota.suspect
		if len(acquired) > 0 && !keepsTurn && !quota.turnUsed {
			quota.turnUsed = true
			g.turns++
			p.turn = g.turns
		}
	})
	if len(acquired) > 0 {
		g.wake, g.recordBytes = times.Earlier(g.wake, l.deadline), int(bytes/records)+1
	}
	return acquired
}

// SkipDeleted gives up the offsets below a log's start that await a delivery, and returns their number.
func (g *Group) SkipDeleted(id partition.ID, logStart log.Offset) (skipped log.Offset) {
	g.update(id, func(p *sharePartition) { skipped = p.skipTo(logStart) })
	return skipped
}

// Truncate applies rule S9: in a leader epoch, the log has only the records below end of those that the group had
// reached at a cursor. It has no effect if the group has read more since.
func (g *Group) Truncate(id partition.ID, at Cursor, end log.Offset, epoch log.Epoch) {
	g.update(id, func(p *sharePartition) {
		if p.epoch == at.Epoch && p.end == at.End {
			p.truncate(end, epoch)
		}
	})
}

// A DeadLetter identifies a record whose dead letter is yet to be stored.
type DeadLetter struct {
	Offset     log.Offset
	Deliveries int
	Failure    Failure
}

// DeadLetterPartitions returns the partitions that have [Group.DeadLetters].
func (g *Group) DeadLetterPartitions() []partition.ID {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(g.partitions), offsets.CompareID), func(id partition.ID) bool {
		return !slices.ContainsFunc(g.partitions[id].records, func(r record) bool { return r.failure != 0 })
	})
}

// DeadLetters returns the pending dead letters of a partition, by offset.
func (g *Group) DeadLetters(id partition.ID) (pending []DeadLetter) {
	if p := g.partitions[id]; p != nil {
		for _, r := range p.records {
			if r.failure != 0 {
				pending = append(pending, DeadLetter{Offset: r.offset, Deliveries: int(r.earlier) + 1, Failure: r.failure})
			}
		}
	}
	return pending
}

// FinishDeadLetters finishes records whose dead letters are stored. stored must be ordered by offset.
func (g *Group) FinishDeadLetters(id partition.ID, stored []DeadLetter) {
	g.update(id, func(p *sharePartition) {
		for i := range p.records {
			r := &p.records[i]
			for len(stored) > 0 && stored[0].Offset < r.offset {
				stored = stored[1:]
			}
			if len(stored) > 0 && stored[0].Offset == r.offset && r.failure != 0 {
				r.offset = finishedOffset
			}
		}
		p.removeFinished()
	})
}

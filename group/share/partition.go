package share

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A lease is shared by the records that one request has acquired or renewed. It is immutable.
type lease struct {
	Holder
	deadline time.Time
}

// A sharePartition is the state of one partition in a group.
type sharePartition struct {
	Position
	epoch   log.Epoch // the partition's leader epoch at the latest read; see rule S9
	full    bool      // a fetch has found too many records unfinished
	backlog bool      // the latest fetch has left new records behind
	turn    uint64    // see [Group.Turn]

	// These report a change to [Group.update], which clears them.
	dirty  bool // the stored position is outdated
	events Events
}

// finishedOffset marks a record for [sharePartition.removeFinished].
const finishedOffset log.Offset = -1

func (p *sharePartition) removeFinished() {
	kept := 0
	for i := range p.records {
		if p.records[i].offset != finishedOffset {
			p.records[kept] = p.records[i]
			kept++
		}
	}
	p.dirty = p.dirty || kept < len(p.records)
	p.records = slices.Delete(p.records, kept, len(p.records))
}

// validateAcks checks that acks are well formed and ascending.
func validateAcks(acks []Ack, mayRenew bool) bool {
	var previous log.Offset
	for _, a := range acks {
		if a.First < previous || a.Last < a.First || len(a.Types) != 1 && log.Offset(len(a.Types)-1) != a.Last-a.First {
			return false
		}
		if highest := slices.Max(a.Types); highest > Renew || highest == Renew && !mayRenew {
			return false
		}
		previous = a.Last
	}
	return true
}

// acknowledge applies valid acks by rule S2. renewal is the sender's lease for the records that it renews.
func (p *sharePartition) acknowledge(acks []Ack, renewal *lease, deliveryLimit int) partition.Code {
	acknowledged := make([][]record, len(acks))
	for i, a := range acks {
		first := max(a.First, p.start())
		if a.Last < first {
			continue
		}
		if len(p.records) == 0 || i > 0 && first == acks[i-1].Last {
			return NotAcquired
		}
		if a.Last >= p.end {
			return partition.Malformed
		}
		records := p.records[p.index(first):p.index(a.Last+1)]
		if log.Offset(len(records)) != a.Last-first+1 || !allLeasedTo(records, renewal.Member) {
			return NotAcquired
		}
		acknowledged[i] = records
	}
	for i, records := range acknowledged {
		for k := range records {
			switch r := &records[k]; acks[i].typeOf(r.offset) {
			case Gap, Accept:
				r.offset = finishedOffset
			case Release:
				p.release(r, deliveryLimit)
			case Reject:
				p.fail(r, Rejected)
			case Renew:
				r.lease = renewal
			}
		}
	}
	p.removeFinished()
	return partition.OK
}

func allLeasedTo(records []record, member string) bool {
	for i := range records {
		if l := records[i].lease; l == nil || (i == 0 || l != records[i-1].lease) && l.Member != member {
			return false
		}
	}
	return true
}

// release ends a failed delivery.
func (p *sharePartition) release(r *record, deliveryLimit int) {
	if int(r.earlier)+1 >= deliveryLimit {
		p.fail(r, OutOfDeliveries)
		return
	}
	r.lease, r.earlier = nil, r.earlier+1
	p.dirty, p.events.Available = true, true
}

func (p *sharePartition) fail(r *record, reason Failure) {
	r.lease, r.failure = nil, reason
	p.dirty, p.events.DeadLetters = true, true
}

// releaseIf releases the records whose lease has ended, and returns their number.
func (p *sharePartition) releaseIf(ended func(*lease) bool, deliveryLimit int) (n int) {
	for i := range p.records {
		if r := &p.records[i]; r.lease != nil && ended(r.lease) {
			p.release(r, deliveryLimit)
			n++
		}
	}
	return n
}

// expire releases the records whose deadline has passed, and returns their number.
func (p *sharePartition) expire(passed func(time.Time) bool, deliveryLimit int) (n int) {
	for i := range p.records {
		if r := &p.records[i]; r.lease != nil && passed(r.lease.deadline) {
			p.release(r, deliveryLimit)
			r.timeouts++
			n++
		}
	}
	return n
}

// undo takes back the records of the matching leases, without counting their delivery.
func (p *sharePartition) undo(matches func(*lease) bool) {
	for i := range p.records {
		if r := &p.records[i]; r.lease != nil && matches(r.lease) {
			r.lease, p.events.Available = nil, true
		}
	}
}

// skipTo gives up the offsets below the log's start that await a delivery, and returns their number.
func (p *sharePartition) skipTo(logStart log.Offset) (skipped log.Offset) {
	for i := range p.index(logStart) {
		if r := &p.records[i]; r.available() {
			r.offset = finishedOffset
			skipped++
		}
	}
	p.removeFinished()
	if p.end < logStart {
		skipped += logStart - p.end
		p.end, p.dirty, p.backlog = logStart, true, false
	}
	return skipped
}

// truncate forgets all records from end on.
func (p *sharePartition) truncate(end log.Offset, epoch log.Epoch) {
	p.records = slices.Delete(p.records, p.index(end), len(p.records))
	p.end, p.epoch, p.dirty, p.backlog = min(p.end, end), epoch, true, false
}

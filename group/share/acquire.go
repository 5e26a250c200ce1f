package share

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/log"
)

// An Offer describes the batches that a read of a partition has returned.
type Offer struct {
	Epoch    log.Epoch  // of the leader that was read
	From, To log.Offset // the read covers [From, To), in which only Batches have records
	Batches  []Batch    // by offset; the first one may begin before From
	More     bool       // the log continues behind To
}

// A Batch describes a batch with records at offsets in [First, Next).
type Batch struct {
	First, Next log.Offset
	Bytes       int
}

// A Quota is the remaining capacity of a fetch's response.
type Quota struct {
	Records int
	Bytes   int  // the first batch may exceed it
	Strict  bool // Records may not be exceeded to complete a batch

	RangeSize int // unless Strict is set, the next batch begins a new Range after one of this size

	taken    int  // records so far
	suspect  bool // one of them keeps failing, so no new record joins them
	turnUsed bool // a partition has used its turn; see rule S10
}

// exhausted reports whether the response is full.
func (q *Quota) exhausted() bool { return q.Records <= 0 || q.taken > 0 && q.Bytes <= 0 }

// hasRoom reports whether a new record may be leased.
func (p *sharePartition) hasRoom(maxLocks int) bool {
	return len(p.records) < maxLocks && p.worstCaseBytes() < maxStateBytes
}

// nextOffset returns the offset of the next record to deliver, or false if that must wait for acknowledgements.
func (p *sharePartition) nextOffset(maxLocks int) (log.Offset, bool) {
	for i := range p.records {
		if p.records[i].available() {
			return p.records[i].offset, true
		}
	}
	return p.end, p.hasRoom(maxLocks)
}

// An acquisition leases the records of one [Offer].
type acquisition struct {
	*sharePartition
	lease         *lease
	quota         *Quota
	deliveryLimit int
	maxLocks      int
	maxRecords    int // unlike maxLocks, it is not exceeded to complete a batch

	stateBytes int // worstCaseBytes without the finished tail
	acquired   []Range
}

// run leases the offer's available and new records, oldest first.
func (a *acquisition) run(o Offer) []Range {
	if o.Epoch < a.epoch || o.From > a.end { // the log was truncated, or the group reset, since the read
		return nil
	}
	a.epoch = o.Epoch
	a.finishMissingRecords(o)
	a.stateBytes = a.worstCaseBytes() - runBytes(a.finishedTail())
	defer a.noteSetSize(len(a.records))
	for _, b := range o.Batches {
		if a.quota.exhausted() || a.quota.taken > 0 && b.Bytes > a.quota.Bytes {
			return a.acquired
		}
		before := a.quota.taken
		complete := a.leaseAvailable(b) && a.leaseNew(b)
		if a.quota.taken > before {
			a.quota.Bytes -= b.Bytes
		}
		if !complete {
			return a.acquired
		}
	}
	if o.To > a.end {
		a.end, a.dirty = o.To, a.dirty || len(a.records) == 0 // otherwise the next acknowledgement stores it
	}
	return a.acquired
}

func (a *acquisition) noteSetSize(firstNew int) {
	added := a.records[firstNew:]
	for i := range added {
		added[i].setSize = uint16(len(added))
	}
}

// finishMissingRecords finishes the available records that compaction has removed since their last delivery.
func (a *acquisition) finishMissingRecords(o Offer) {
	batches, found := o.Batches, false
	for i, end := a.index(o.From), a.index(o.To); i < end; i++ {
		r := &a.records[i]
		for len(batches) > 0 && batches[0].Next <= r.offset {
			batches = batches[1:]
		}
		if r.available() && (len(batches) == 0 || r.offset < batches[0].First) {
			r.offset, found = finishedOffset, true
		}
	}
	if found {
		a.removeFinished()
	}
}

// leaseAvailable leases the records of b that have been leased before. It reports whether none is left.
func (a *acquisition) leaseAvailable(b Batch) bool {
	for i, end := a.index(b.First), a.index(b.Next); i < end; i++ {
		r := &a.records[i]
		if !r.available() {
			continue
		}
		if limit := a.responseLimit(r); limit > 0 {
			if a.quota.taken >= limit {
				return false
			}
			a.quota.Records, a.quota.Strict, a.quota.suspect = min(a.quota.Records, limit-a.quota.taken), true, true
		}
		if a.quota.Strict && a.quota.Records <= 0 {
			return false
		}
		r.lease = a.lease
		a.add(r.offset, 1, int16(r.earlier)+1, 0)
	}
	return true
}

// defaultSetSize stands for the record.setSize that an earlier coordinator knew.
const defaultSetSize = 64

// responseLimit returns how many records a response with r may have by rule S7, or 0 for any number. As in Kafka, that
// halves with each of the second half of the deliveries. It falls to a quarter with each timeout, because the set
// may simply take longer than a lock lasts.
func (a *acquisition) responseLimit(r *record) int {
	halvings := max(int(r.earlier)-max(2, (a.deliveryLimit+1)/2)+1, 2*int(r.timeouts))
	switch {
	case halvings <= 0:
		return 0
	case int(r.earlier)+1 >= a.deliveryLimit:
		return 1
	}
	return max(int(cmp.Or(r.setSize, defaultSetSize))>>halvings, 1)
}

// leaseNew leases the records of b from the partition's end on. It reports whether none is left.
func (a *acquisition) leaseNew(b Batch) bool {
	if b.Next <= a.end {
		return true
	}
	a.end = max(a.end, b.First)
	a.stateBytes += runBytes(a.finishedTail())
	n := min(int(min(b.Next-a.end, maxStateBytes)), maxStateBytes-a.stateBytes, a.maxRecords-len(a.records))
	if wanted := min(a.quota.Records, a.maxLocks-len(a.records)); wanted <= 0 || a.quota.Strict {
		n = min(n, wanted)
	}
	if n <= 0 || a.quota.suspect {
		return false
	}
	a.records = slices.Grow(a.records, n)
	for i := range log.Offset(n) {
		a.records = append(a.records, record{offset: a.end + i, lease: a.lease})
	}
	a.add(a.end, n, 1, a.quota.RangeSize)
	a.end, a.stateBytes = a.end+log.Offset(n), a.stateBytes+n
	return a.end == b.Next
}

// add puts n records into the response. They extend its last range, unless that has reached a rangeSize other than 0.
func (a *acquisition) add(first log.Offset, n int, deliveries int16, rangeSize int) {
	a.quota.Records, a.quota.taken = a.quota.Records-n, a.quota.taken+n
	if len(a.acquired) > 0 {
		last := &a.acquired[len(a.acquired)-1]
		if last.Last+1 == first && last.Deliveries == deliveries && (rangeSize <= 0 || a.quota.Strict || int(first-last.First) < rangeSize) {
			last.Last += log.Offset(n)
			return
		}
	}
	a.acquired = append(a.acquired, Range{First: first, Last: first + log.Offset(n) - 1, Deliveries: deliveries})
}

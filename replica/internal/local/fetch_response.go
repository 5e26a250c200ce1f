package local

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/catchup"
)

// A Request is a fetch from a follower or a consumer that is being served. The host does the
// waiting.
type Request struct {
	replica.Serving
	Parts []Part
	Data  [][]byte // the batches read, indexed like Parts; the requester may keep them

	Meter log.Meter // limits the memory of a consumer's response; may be nil
}

// A Part is one partition of a request.
type Part struct {
	replica.Served
	Replica          *Replica // nil if the broker has no replica of the partition
	Role             *Role    // the replica's role when the request was accepted
	activeWaitEntry  *Delayed
	waitEntryStorage Delayed          // storage for activeWaitEntry, which saves an allocation
	gathered         *gatheredBatches // nil unless the request accumulates; a pointer keeps Part comparable
}

// gatheredBatches are the batches that a consumer has read from a partition while it waits for its
// minimum size. Reading them again after each append would copy them each time.
type gatheredBatches struct {
	batches []byte
	stored  int        // their size in the log
	next    log.Offset // the offset after them
}

// HandleFetch has the leader validate one partition of a follower's fetch, and stores the result in
// s. The owner calls it. It returns the replica's current role and the validation result, which is
// nil if the replica is not the leader.
func (r *Replica) HandleFetch(now time.Time, from partition.BrokerID, n replica.FetchNumber, req *replica.FetchPartition, s *replica.Served) (*Role, *replica.FetchVerdict) {
	role := r.Role()
	s.Answer.Code = partition.NotLeader
	if r.Unusable.Load() || r.State == nil {
		return role, nil
	}
	if r.Leader == nil {
		s.Answer = replica.NotLeading(r.State.Epoch, *req)
		return role, nil
	}
	// Trim reports a deletion only after it has removed the segments, but View shows it before. A
	// verdict with the old start would make every fetch until then find an update, and not wait.
	r.reportPartlyDeletedBatch(now)
	e, end, known := r.Log.EndOf(req.LastEpoch)
	v := r.Step(now, replica.Fetched{
		From: from, BrokerEpoch: n.Broker, Sequence: n.Sequence, Partition: *req,
		LogEpoch: e, LogEnd: end, Known: known, LogStart: r.Log.Start(),
	}).Fetch
	if v == nil {
		return role, nil
	}
	s.SetValidationResult(v)
	s.MayDeferHighWatermark = r.Leader != nil && r.Leader.MayDeferHighWatermark(from, req, v)
	if req.MaxBytes != 0 && (v.Read || v.Diverging) {
		r.RemoveOlderFetch(from, n)
	}
	return role, v
}

// Gather reads the records for the response, and reports whether the response should be sent now.
// refresh must be true unless the partitions were validated just now.
func (q *Request) Gather(refresh bool) bool {
	if q.Data == nil {
		q.Data = make([][]byte, len(q.Parts))
	}
	q.Begin()
	hasBacklog := false // a partition has more records than the response can take, so waiting is pointless
	for i := range q.Parts {
		p := &q.Parts[i]
		q.Data[i] = nil
		if refresh && p.Replica != nil {
			q.Refresh(&p.Served, p.Replica.View(p.Role))
		}
		upTo, limit, ok := q.Next(&p.Served)
		if !ok {
			continue
		}
		b, stored, err := q.read(p, upTo, limit)
		if err != nil {
			q.Fail(&p.Served, p.readErrorCode(err))
		} else if q.Take(&p.Served, stored, p.stillLeader(), p.Replica.Log.RemovedBelow()) {
			q.Data[i] = b
			hasBacklog = hasBacklog || p.gathered != nil && len(p.gathered.batches) > 0 && p.gathered.next < upTo
		}
		switch {
		case q.Follower == partition.NoBroker:
		case p.Answer.Code == partition.OK:
			p.Replica.addStorageTimesToResponse(&p.Answer, p.From, b)
		default: // the follower may reset its log to Start, which must then be a batch boundary
			p.Answer.Start = min(p.Replica.Log.Start(), p.Answer.HighWatermark)
		}
	}
	return hasBacklog || q.Enough()
}

// offsetAfter returns the offset after the last of the batches.
func offsetAfter(batches []byte) (next log.Offset) {
	for len(batches) > 0 {
		b, rest, err := log.SplitBatch(batches)
		if err != nil {
			break
		}
		next, batches = b.Next(), rest
	}
	return next
}

// A logReader is [log.MeteredReader.Read] or a variant of it.
type logReader func(l log.MeteredReader, from, upTo log.Offset, maxBytes int) ([]byte, error)

// logReader chooses between full responses and avoiding copies. A follower's response must not span
// segments. Its reads are joined only if it has raised its limit, because on a narrow link a larger
// response delays the quorum's heartbeats.
func (q *Request) logReader(p *Part) logReader {
	switch {
	case q.Fill || q.accumulates():
		return log.MeteredReader.ReadFull
	case q.Remote:
		return log.MeteredReader.ReadBacklog
	case q.Follower != partition.NoBroker && p.Max > catchup.UsualPartitionBytes:
		return readWithinSegment
	case q.Follower != partition.NoBroker && p.Replica.KeyPlacement() != nil: // small batches stand in for large ones
		return log.MeteredReader.ReadBacklog
	}
	return log.MeteredReader.Read
}

// readWithinSegment is a logReader that joins the cache chunks of one segment. Unlike ReadBacklog it also joins
// the last ones, or a copy would stay one response behind a busy partition.
func readWithinSegment(l log.MeteredReader, from, upTo log.Offset, maxBytes int) ([]byte, error) {
	segments := l.Log.Segments()
	if next := slices.IndexFunc(segments, func(s log.SegmentInfo) bool { return s.Base > from }); next >= 0 {
		upTo = min(upTo, segments[next].Base)
	}
	return l.ReadFull(from, upTo, maxBytes)
}

// read returns the batches of one partition, and their size in the log. Hidden records count towards
// the request's size limits, so that a reader passes them without a delay and at a bounded cost.
func (q *Request) read(p *Part, upTo log.Offset, limit int) (batches []byte, stored int, err error) {
	if !q.accumulates() {
		return q.readFrom(p, p.From, upTo, limit)
	}
	if p.gathered == nil {
		p.gathered = new(gatheredBatches)
	}
	g := p.gathered
	if len(g.batches) == 0 || g.stored > limit { // earlier partitions may have used up more of the budget
		batches, stored, err = q.readFrom(p, p.From, upTo, limit)
		*g = gatheredBatches{slices.Clip(batches), stored, offsetAfter(batches)}
		return batches, stored, err
	}
	batches, stored, err = q.readFrom(p, g.next, upTo, limit-g.stored)
	if len(batches) > 0 && g.stored+stored <= limit && log.Batch(batches).First() == g.next { // compaction can merge batches
		*g = gatheredBatches{append(g.batches, batches...), g.stored + stored, offsetAfter(batches)}
	}
	return g.batches, g.stored, err
}

// accumulates reports whether the request may keep waiting after it has read records. Followers never
// ask for that.
func (q *Request) accumulates() bool { return q.Follower == partition.NoBroker && q.Least > 1 }

func (q *Request) readFrom(p *Part, from, upTo log.Offset, limit int) (batches []byte, stored int, err error) {
	if q.HidesAborted(&p.Served) {
		return p.Replica.readVisible(q.logReader(p), q.Meter, from, upTo, limit)
	}
	batches, err = q.logReader(p)(log.MeteredReader{Log: p.Replica.Log, Meter: q.Meter}, from, upTo, limit)
	return batches, len(batches), err
}

// stillLeader reports whether the replica still has the role in which it accepted the request.
func (p *Part) stillLeader() bool { return p.Replica.Role() == p.Role }

func (p *Part) readErrorCode(err error) partition.Code {
	if !p.stillLeader() {
		return partition.NotLeader
	}
	return p.Replica.ReadFault(p.From, err)
}

// ReadFault reports a failed read to the host and returns the code for the requester. If the log is
// damaged and another replica can take over, the code is NotLeader, so that the requester retries
// there.
func (r *Replica) ReadFault(from log.Offset, err error) partition.Code {
	if errors.Is(err, errBatchChanged) {
		return partition.NotAvailable
	}
	r.host.ReadFailed(from, err)
	if !log.Unreadable(err) {
		return replica.ReadCode(err)
	}
	r.host.Damaged(err)
	if !r.soleISRMember.Load() {
		return partition.NotLeader
	}
	return partition.CorruptBatch // no other replica can take over
}

// StartWaiting adds the request to the wait list of each partition that may get records for it.
func (q *Request) StartWaiting(w Waker) {
	for i := range q.Parts {
		p := &q.Parts[i]
		seen, ok := q.Delayed(&p.Served)
		if !ok {
			continue
		}
		p.stopWaiting()
		p.waitEntryStorage = Delayed{Waker: w, Role: p.Role, Delayed: seen}
		p.activeWaitEntry = &p.waitEntryStorage
		p.Replica.AddDelayedFetch(p.activeWaitEntry)
	}
}

// StopWaiting removes the request from all wait lists.
func (q *Request) StopWaiting() {
	for i := range q.Parts {
		q.Parts[i].stopWaiting()
	}
}

func (p *Part) stopWaiting() {
	if p.activeWaitEntry != nil {
		p.Replica.RemoveDelayedFetch(p.activeWaitEntry)
		p.activeWaitEntry = nil
	}
}

// HasUpdate reports whether the follower must get a response within [replica.HighWatermarkDelay],
// even without records.
func (q *Request) HasUpdate() bool {
	for i := range q.Parts {
		if q.Parts[i].News {
			return true
		}
	}
	return false
}

// MayDeferHighWatermarks reports whether [Waker.Soon] may be ignored, which saves a follower in another process a request.
func (q *Request) MayDeferHighWatermarks() bool {
	for i := range q.Parts {
		if !q.Parts[i].MayDeferHighWatermark {
			return false
		}
	}
	return true
}

// FillResponse appends the result of each partition to resp.
func (q *Request) FillResponse(resp *replica.FetchResponse) {
	resp.DeferInSession = q.DeferInSession
	for i := range q.Parts {
		resp.Partitions = append(resp.Partitions, q.Parts[i].Answer)
	}
}

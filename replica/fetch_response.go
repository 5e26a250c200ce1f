package replica

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Serving tracks the response to one fetch request of a follower or a consumer. It decides which
// records to read and when the response is complete. The caller does the reading and the waiting.
//
// Whenever new data may be available, the caller rebuilds the response. It calls [Serving.Begin],
// and then for each partition [Serving.Refresh], unless the partition was validated just now, and
// [Serving.Next] to learn the range to read. It reports the outcome of each read to [Serving.Take]
// or [Serving.Fail]. Until [Serving.Enough] returns true, the request waits as [Serving.Delayed]
// specifies.
//
// The leader validates each partition once, when the request arrives. The result stays valid for
// the leader epoch, because a leader never truncates its log. Once the epoch ends it is void, even
// for data read a moment earlier: the log may by then hold records of a different branch, which
// must not be appended to the follower's log (KIP-279).
type Serving struct {
	Follower partition.BrokerID // NoBroker for a consumer, which sees only committed records
	Number   FetchNumber        // set only for a follower
	Budget   int                // maximum response size in bytes; only the first read may exceed it
	Least    int                // minimum response size in bytes, unless there is another update to report
	Fill     bool               // see [partition.ReadRequest]
	Remote   bool               // the consumer is in another process, so a further request costs more than a copy

	DeferInSession bool // see [FetchRequest.DeferInSession]

	recordBytesRead        int  // record bytes read so far
	hasErrorOrOffsetChange bool // there is an error or an offset change to report, regardless of recordBytesRead
}

// A Served is the state of one partition of a request that is being served. Its Answer holds an
// error code until the partition has been validated.
type Served struct {
	Answer  FetchAnswer
	From    log.Offset // the offset to read from
	Max     int        // maximum bytes to read
	Removed log.Offset // tombstones below this offset may be missing from the follower's log
	Read    bool       // the request may get records from this partition, now or later
	Stale   bool       // see FetchVerdict.Stale
	News    bool       // see FetchVerdict.News

	MayDeferHighWatermark bool // see Leader.MayDeferHighWatermark

	Uncommitted bool       // a consumer reads raw batches, also beyond the stable offset
	Undecided   log.Offset // Answer.HighWatermark minus the stable offset
}

// A View is a snapshot of a replica's role and offsets, taken before its log is read.
type View struct {
	Leads bool // the replica still has the role in which it accepted the request
	Start log.Offset
	High  log.Offset // the high watermark
	End   log.Offset

	Undecided log.Offset // High minus the stable offset
}

// readableEnd returns the offset below which a consumer gets records.
func readableEnd(high, undecided log.Offset, uncommitted bool) log.Offset {
	if uncommitted {
		return high
	}
	return high - undecided
}

// reportedLogStart returns the log start that a leader reports, which never exceeds the high
// watermark; see Leader.advanceLogStart.
func (v View) reportedLogStart() log.Offset { return min(v.Start, v.High) }

// ServeFetch returns the initial state for one partition of a follower's fetch. The response has
// the given code until [Served.SetValidationResult] is called.
func ServeFetch(req *FetchPartition, code partition.Code) Served {
	return Served{
		From: req.Fetch, Max: int(req.MaxBytes), Removed: req.Removed,
		Answer: FetchAnswer{ID: req.ID, Code: code},
	}
}

// SetValidationResult stores the result of the leader's validation of the partition.
func (s *Served) SetValidationResult(v *FetchVerdict) {
	s.Answer = v.Answer(s.Answer.ID)
	s.Read, s.Stale, s.News = v.Read && s.Max > 0, v.Stale, v.News
}

// ResumeIncrementalFetch returns the state for resuming a partition that has been waiting in a
// fetch session as p.
func ResumeIncrementalFetch(req *FetchPartition, p *Delayed) Served {
	s := ServeFetch(req, partition.OK)
	s.Read, s.Uncommitted = true, p.Uncommitted
	s.Answer.HighWatermark, s.Answer.Start, s.Answer.End = p.High, p.Start, p.End
	return s
}

// ServeRead returns the initial state for one partition of a consumer's request. begin is the log
// end at the start of the leader epoch.
func ServeRead(req *partition.ReadPartition, now View, begin log.Offset) Served {
	s := Served{From: req.From, Max: int(req.MaxBytes), Undecided: now.Undecided, Answer: FetchAnswer{
		ID: req.ID, Code: readable(req.From, now.reportedLogStart(), now.High, now.End, begin),
		HighWatermark: now.High, Start: now.reportedLogStart(), End: now.End,
	}}
	s.Read = s.Answer.Code == partition.OK
	return s
}

// RefuseRead is like [ServeRead], but rejects the partition with code. It is for a broker that is
// not, or does not know that it is, the partition's leader.
func RefuseRead(req *partition.ReadPartition, code partition.Code) Served {
	return Served{From: req.From, Max: int(req.MaxBytes), Answer: FetchAnswer{ID: req.ID, Code: code}}
}

// MustRespondNow reports whether the partition's result must be sent without delay: an error, a
// divergence, or the reply to a stale fetch.
func (s *Served) MustRespondNow() bool {
	return s.Answer.Code != partition.OK || s.Answer.Diverging || s.Stale
}

// Begin starts a new pass over the request's partitions.
func (q *Serving) Begin() { q.recordBytesRead, q.hasErrorOrOffsetChange = 0, false }

// Refresh updates a partition's result from the replica's current state, before the log is read.
func (q *Serving) Refresh(s *Served, now View) {
	switch {
	case s.MustRespondNow():
	case !now.Leads:
		s.Answer.Code = partition.NotLeader
	default:
		if q.isFollowerFetch() && (now.High > s.Answer.HighWatermark || now.reportedLogStart() > s.Answer.Start) {
			q.hasErrorOrOffsetChange = true
		}
		s.Answer.HighWatermark, s.Answer.Start, s.Answer.End = now.High, now.reportedLogStart(), now.End
		s.Undecided = now.Undecided
		if !q.isFollowerFetch() && s.From < s.Answer.Start {
			s.Answer.Code = partition.OutOfRange
		}
	}
}

// Next returns the range to read from a partition, starting at s.From: whole batches below upTo,
// totalling at most limit bytes, but at least one batch. ok is false if there is nothing to read.
func (q *Serving) Next(s *Served) (upTo log.Offset, limit int, ok bool) {
	if s.MustRespondNow() {
		q.hasErrorOrOffsetChange = true
		return 0, 0, false
	}
	upTo = s.Answer.End
	if !q.isFollowerFetch() {
		upTo = readableEnd(s.Answer.HighWatermark, s.Undecided, s.Uncommitted)
	}
	if !s.Read || s.From >= upTo || q.recordBytesRead >= q.Budget && q.recordBytesRead > 0 {
		return 0, 0, false
	}
	return upTo, min(s.Max, max(q.Budget-q.recordBytesRead, 1)), true
}

// Take accounts for n bytes read from a partition, and reports whether they may be sent. The other
// arguments must be sampled after the read, because an election or a compaction may have happened
// during it: leads is whether the replica still has the same role, and removed is the offset below
// which tombstones may be missing from its log.
func (q *Serving) Take(s *Served, n int, leads bool, removed log.Offset) bool {
	switch {
	case !leads:
		q.Fail(s, partition.NotLeader)
		return false
	case q.isFollowerFetch() && tombstonesGone(s.From, s.Removed, removed):
		s.Answer.Removed = removed
		q.Fail(s, partition.SnapshotRequired)
		return false
	}
	q.recordBytesRead += n
	return true
}

// Fail records why a partition could not be read. The code must be NotLeader if the replica has
// lost its role in the meantime, because the log may then follow another leader.
func (q *Serving) Fail(s *Served, code partition.Code) {
	s.Answer.Code = code
	q.hasErrorOrOffsetChange = true
}

// Enough reports whether the response should be sent now.
func (q *Serving) Enough() bool {
	return q.hasErrorOrOffsetChange || q.recordBytesRead >= min(max(q.Least, 1), max(q.Budget, 1))
}

// Delayed returns the wait list entry with which the request waits on a partition, or false if it
// has nothing to wait for there.
func (q *Serving) Delayed(s *Served) (Delayed, bool) {
	if s.MustRespondNow() || !s.Read {
		return Delayed{}, false
	}
	p := Delayed{Follower: q.Follower, Number: q.Number, High: s.Answer.HighWatermark, End: s.Answer.End, Start: s.Answer.Start}
	if q.isFollowerFetch() {
		p.End = max(p.End, s.From)
	} else {
		p.High, p.Uncommitted = max(readableEnd(p.High, s.Undecided, s.Uncommitted), s.From), s.Uncommitted
	}
	return p, true
}

// HidesAborted reports whether markers and aborted batches must be removed from what is read.
func (q *Serving) HidesAborted(s *Served) bool { return !q.isFollowerFetch() && !s.Uncommitted }

func (q *Serving) isFollowerFetch() bool { return q.Follower != partition.NoBroker }

// Package conditional decides a leader's response to a conditional append. It does no I/O and reads
// no clock.
//
// The leader appends the batch only if its log ends at the expected offset. Either way it waits
// until the log is committed up to its end, because a failover could truncate the batch, or the
// records that are in its way. If the log had passed the expected offset, the leader then looks up
// the batch there, which an earlier attempt may have stored.
package conditional

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Validate returns OK, or the code with which a request must be rejected. The outcome rests on
// committed records and a retry is recognized by its producer ID, so a request needs acks=all and a
// producer ID, and cannot be part of a transaction.
func Validate(req partition.ProduceIfRequest, batch log.Batch) partition.Code {
	if req.Acks != partition.AcksAll || req.ExpectedEnd < 0 || len(batch) < log.BatchOverhead || batch.ProducerID() < 0 || batch.Transactional() {
		return partition.Malformed
	}
	return partition.OK
}

// An Attempt is a valid request that the leader has tried to append.
type Attempt struct {
	expectedEnd log.Offset
	result      partition.ProduceResponse
}

// NewAttempt returns an attempt with the result of its append. With OK, result.First is the log end
// that the batch has met, whether or not it was appended there.
func NewAttempt(expectedEnd log.Offset, result partition.ProduceResponse) Attempt {
	return Attempt{expectedEnd: expectedEnd, result: result}
}

func (a *Attempt) appended() bool { return a.result.First == a.expectedEnd }

// FinishWait records the result of the wait for the commit.
func (a *Attempt) FinishWait(code partition.Code) {
	if code != partition.OK && !a.appended() {
		code = partition.NotAvailable // unlike the code of the wait, it says that nothing was written
	}
	a.result.Code = code
}

// NeedsLookup reports whether the response depends on the batch at the expected offset. If so, the
// broker must look it up as the leader of epoch, in which that offset is known to be committed.
func (a *Attempt) NeedsLookup() (epoch log.Epoch, needed bool) {
	return a.result.Epoch, a.result.Code == partition.OK && a.result.First > a.expectedEnd
}

// Response returns the response to an attempt that needs no lookup.
func (a *Attempt) Response() partition.ProduceIfResponse {
	if a.result.Code != partition.OK || a.appended() {
		return partition.ProduceIfResponse{ProduceResponse: a.result}
	}
	return partition.ProduceIfResponse{Outcome: partition.AppendAhead, End: a.result.First}
}

// A Lookup tells whether an earlier attempt has stored the batch. The fields other than Outcome are
// meaningful only with AppendStored.
type Lookup struct {
	Outcome    partition.AppendOutcome
	Epoch      log.Epoch
	AppendTime int64
}

// ResponseAfterLookup returns the response to an attempt that needed a lookup. A retry gets the
// offset, epoch and append time of the original, and the current log start.
func (a *Attempt) ResponseAfterLookup(found Lookup, logStart log.Offset) partition.ProduceIfResponse {
	resp := partition.ProduceIfResponse{Outcome: found.Outcome, End: a.result.First}
	if found.Outcome == partition.AppendStored {
		resp.ProduceResponse = partition.ProduceResponse{
			First: a.expectedEnd, Epoch: found.Epoch, Leader: a.result.Leader, Start: logStart, AppendTime: found.AppendTime,
		}
	}
	return resp
}

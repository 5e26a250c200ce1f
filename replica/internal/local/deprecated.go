package local

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// This file keeps the exported names of earlier releases working.

// Former names of types.
type (
	// Deprecated: Use [Waker].
	Bell = Waker
	// Deprecated: Use [Replica].
	Copy = Replica
	// Deprecated: Use [SessionState].
	Kept = SessionState
	// Deprecated: Use [Delayed].
	Parked = Delayed
)

// KeptFor is a former name.
//
// Deprecated: Use [RetentionTime].
func KeptFor(t partition.TopicConfig) time.Duration { return RetentionTime(t) }

// Ail is a former name.
//
// Deprecated: Use [Health.MarkDamaged].
func (h *Health) Ail(err error) bool { return h.MarkDamaged(err) }

// IsNoted is a former name.
//
// Deprecated: Use [Health.IsDamagePersisted].
func (h *Health) IsNoted() bool { return h.IsDamagePersisted() }

// Noted is a former name.
//
// Deprecated: Use [Health.MarkDamagePersisted].
func (h *Health) Noted() { h.MarkDamagePersisted() }

// Read is a former name.
//
// Deprecated: Use [Health.MarkVerified].
func (h *Health) Read(faults int64) bool { return h.MarkVerified(faults) }

// Sound is a former name.
//
// Deprecated: Use [Health.Verified].
func (h *Health) Sound() bool { return h.Verified() }

// Answered is a former name.
//
// Deprecated: Use [Replica.HandleFetchResponse].
func (c *Replica) Answered(now time.Time, sequence int64, req replica.FetchPartition, a replica.FetchAnswer, data []byte) replica.Output {
	return c.HandleFetchResponse(now, sequence, req, a, data)
}

// Carry is a former name.
//
// Deprecated: Use [Replica.Apply].
func (c *Replica) Carry(now time.Time, out replica.Output) { c.Apply(now, out) }

// Counted is a former name.
//
// Deprecated: Use [Replica.UpdatePartitionLabelFile].
func (c *Replica) Counted(a *replica.Assignment, compacts bool) error {
	return c.UpdatePartitionLabelFile(a, compacts)
}

// FlushAtOnce is a former name.
//
// Deprecated: Use [Replica.FlushInline].
func (c *Replica) FlushAtOnce(now time.Time) bool { return c.FlushInline(now) }

// FlushInTurn is a former name.
//
// Deprecated: Use [Replica.ScheduleFlush].
func (c *Replica) FlushInTurn() { c.ScheduleFlush() }

// Judge is a former name.
//
// Deprecated: Use [Replica.HandleFetch].
func (c *Replica) Judge(now time.Time, from partition.BrokerID, n replica.FetchNumber, req *replica.FetchPartition, s *replica.Served) (*Role, *replica.FetchVerdict) {
	return c.HandleFetch(now, from, n, req, s)
}

// Keep is a former name.
//
// Deprecated: Use [Replica.SetTopicConfig].
func (c *Replica) Keep(t partition.TopicConfig) { c.SetTopicConfig(t) }

// Leave is a former name.
//
// Deprecated: Use [Replica.EndRole].
func (c *Replica) Leave(code partition.Code) { c.EndRole(code) }

// Overtake is a former name.
//
// Deprecated: Use [Replica.RemoveOlderFetch].
func (c *Replica) Overtake(follower partition.BrokerID, by replica.FetchNumber) {
	c.RemoveOlderFetch(follower, by)
}

// Park is a former name.
//
// Deprecated: Use [Replica.AddDelayedFetch].
func (c *Replica) Park(p *Delayed) { c.AddDelayedFetch(p) }

// TakeParked is a former name.
//
// Deprecated: Use [Replica.TakeReadyDelayedFetches].
func (c *Replica) TakeParked(onReady func(*Delayed)) { c.TakeReadyDelayedFetches(onReady) }

// TakenOut is a former name.
//
// Deprecated: Use [Replica.NotifyRecordsRemoved].
func (c *Replica) TakenOut(below log.Offset) { c.NotifyRecordsRemoved(below) }

// Unpark is a former name.
//
// Deprecated: Use [Replica.RemoveDelayedFetch].
func (c *Replica) Unpark(p *Delayed) { c.RemoveDelayedFetch(p) }

// Waits is a former name.
//
// Deprecated: Use [Replica.WaitsAfterAppend].
func (c *Replica) Waits(acks partition.Acks) bool { return c.WaitsAfterAppend(acks) }

// WakeParked is a former name.
//
// Deprecated: Use [Replica.WakeDelayedFetches].
func (c *Replica) WakeParked() { c.WakeDelayedFetches() }

// Wants is a former name.
//
// Deprecated: Use [Replica.NextFetch].
func (c *Replica) Wants(now time.Time, leader partition.BrokerID, sequence int64, maxBytes int32, start log.Offset) (part replica.FetchPartition, ok, incremental bool) {
	return c.NextFetch(now, leader, sequence, maxBytes, start)
}

// HasNews is a former name.
//
// Deprecated: Use [Request.HasUpdate].
func (q *Request) HasNews() bool { return q.HasUpdate() }

// Park is a former name.
//
// Deprecated: Use [Request.StartWaiting].
func (q *Request) Park(w Waker) { q.StartWaiting(w) }

// Tell is a former name.
//
// Deprecated: Use [Request.FillResponse].
func (q *Request) Tell(resp *replica.FetchResponse) { q.FillResponse(resp) }

// Unpark is a former name.
//
// Deprecated: Use [Request.StopWaiting].
func (q *Request) Unpark() { q.StopWaiting() }

// Answer is a former name.
//
// Deprecated: Use [SessionState.Complete].
func (s *SessionState) Answer(now func() time.Time, q *Request) { s.Complete(now, q) }

// Answered is a former name.
//
// Deprecated: Use [SessionState.MarkResponded].
func (s *SessionState) Answered(now time.Time) { s.MarkResponded(now) }

// First is a former name.
//
// Deprecated: Use [SessionState.TakeFirst].
func (s *SessionState) First() (Part, replica.FetchPartition, bool) { return s.TakeFirst() }

// GoOn is a former name.
//
// Deprecated: Use [SessionState.Continue].
func (s *SessionState) GoOn(epoch int32) bool { return s.Continue(epoch) }

// HasNews is a former name.
//
// Deprecated: Use [SessionState.HasReady].
func (s *SessionState) HasNews() bool { return s.HasReady() }

// IsGone is a former name.
//
// Deprecated: Use [SessionState.Dropped].
func (s *SessionState) IsGone() bool { return s.Dropped() }

// Keep is a former name.
//
// Deprecated: Use [SessionState.Watch].
func (s *SessionState) Keep(n replica.FetchNumber, part *Part, req replica.FetchPartition) {
	s.Watch(n, part, req)
}

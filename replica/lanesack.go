package replica

import "github.com/samsalog/samsa/partition"

// Ack schedules an ack request that reports a replica's flushed offset. Acks that are scheduled
// while one request is in flight are batched into the next. flushedInline means that the replica
// was flushed as part of its append, in which case a full fetch that is about to be sent carries
// the ack instead.
func (s *FetchScheduler[C]) Ack(m *ScheduledReplica[C], flushedInline bool) FetchActions {
	var actions FetchActions
	if m.removed || flushedInline && s.fullFetchImminent && m.activity.current() == Full {
		return actions
	}
	if !m.ackPending {
		m.ackPending = true
		s.pendingAcks = append(s.pendingAcks, m)
	}
	s.startLoop(&actions, Ack)
	return actions
}

// beginAck moves the pending acks into the round.
func (s *FetchScheduler[C]) beginAck(r *FetchRound[C]) {
	r.addReplicas(s.pendingAcks)
	for _, m := range s.pendingAcks {
		m.ackPending = false
	}
	clear(s.pendingAcks) // removed partitions must not stay reachable
	s.pendingAcks = s.pendingAcks[:0]
}

// handleAckResponse moves the partitions whose ack was rejected to full fetches. A fetch has to
// repeat the ack, and an incremental partition might not be listed again for a long time.
func (s *FetchScheduler[C]) handleAckResponse(r *FetchRound[C], resp *FetchResponse, actions *FetchActions) {
	for i := range r.Asks {
		if a := &resp.Partitions[i]; a.Code != partition.OK || a.Diverging {
			s.forceFull(actions, r.Asks[i].scheduled)
		}
	}
	r.Asks = r.Asks[:0]
}

// endAck moves the partitions whose ack got no response to full fetches. After a response the round
// is empty, so there are none.
func (s *FetchScheduler[C]) endAck(r *FetchRound[C], actions *FetchActions) {
	if r.Idle {
		return
	}
	for i := range r.Asks {
		s.forceFull(actions, r.Asks[i].scheduled)
	}
}

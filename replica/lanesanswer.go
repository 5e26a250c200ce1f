package replica

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var errSessionLost = errors.New("replica: the leader does not know the cold fetch before")

// Err returns the error that applies to the whole response, or nil.
func (m *FetchResponse) Err() error {
	if m.Lost {
		return errSessionLost
	}
	return m.Code.Err()
}

// HandleResponse reduces r.Asks to the partitions that the response applies to. It drops a
// partition if a newer request has fetched it in the meantime. [FetchResponse.Err] must be nil, and
// unless the round is incremental, the response must have one entry per requested partition, in
// order.
func (s *FetchScheduler[C]) HandleResponse(now time.Time, r *FetchRound[C], resp *FetchResponse) FetchActions {
	var actions FetchActions
	switch r.Lane {
	case Full:
		s.handleFullResponse(r, resp)
	case Incremental:
		s.handleIncrementalResponse(now, r, resp, &actions)
	default:
		s.handleAckResponse(r, resp, &actions)
	}
	return actions
}

func (s *FetchScheduler[C]) handleFullResponse(r *FetchRound[C], resp *FetchResponse) {
	accepted := r.Asks[:0]
	for i := range r.Asks {
		a, result := &r.Asks[i], &resp.Partitions[i]
		if m := a.scheduled; !m.removed && m.sequence == a.Sequence {
			m.leaderStart = result.Start
			a.At, a.ok = i, result.Code == partition.OK
			accepted = append(accepted, *a)
		}
	}
	r.Asks = accepted
}

// handleIncrementalResponse fills the round with the partitions in an incremental response, which
// the leader has removed from its session.
func (s *FetchScheduler[C]) handleIncrementalResponse(now time.Time, r *FetchRound[C], resp *FetchResponse, actions *FetchActions) {
	r.Asks = r.Asks[:0]
	for i := range resp.Partitions {
		result := &resp.Partitions[i]
		m := s.incremental[result.ID]
		if m == nil || !m.inSession {
			continue
		}
		m.inSession, m.leaderStart = false, result.Start
		s.notInSession = append(s.notInSession, m)
		m.activity.recordUpdate(now)
		if m.activity.preferred(now) == Full {
			s.queueForFull(m)
			s.startLoop(actions, Full)
		}
		r.Asks = append(r.Asks, RoundPartition[C]{
			Copy: m.replica, Sequence: m.sequence, Start: m.leaderStart, Part: m.sessionRequest,
			At: i, ok: result.Code == partition.OK, scheduled: m,
		})
	}
}

// RecordUpdates records the partitions for which the caller has set News. If a full fetch had
// updates, the next one follows immediately and can carry the acks.
func (s *FetchScheduler[C]) RecordUpdates(now time.Time, r *FetchRound[C]) {
	for i := range r.Asks {
		a := &r.Asks[i]
		if !a.News {
			continue
		}
		r.hadUpdate = r.hadUpdate || a.ok // a partition with an error has its own backoff
		if r.Lane == Full {
			a.scheduled.activity.recordUpdate(now) // handleIncrementalResponse has already counted incremental updates
		}
	}
	if r.Lane == Full {
		s.fullFetchImminent = r.hadUpdate
	}
}

// EndRound ends a round and returns how long the loop must wait before the next one. failed means
// that no valid response arrived.
func (s *FetchScheduler[C]) EndRound(now time.Time, r *FetchRound[C], failed bool) (time.Duration, FetchActions) {
	var actions FetchActions
	switch r.Lane {
	case Full:
		s.maybeStartIncremental(now, &actions)
	case Incremental:
		if !failed {
			s.lastIncremental = r.Request.Sequence
		}
	default:
		s.endAck(r, &actions)
		return 0, actions // the next request carries different acks, so it needs no backoff
	}
	w := &s.loops[r.Lane]
	if r.Cut = w.interrupted; r.Cut {
		return 0, actions // the failure of an interrupted request is not the leader's fault
	}
	return w.next(failed, r.hadUpdate, now.Sub(r.startedAt)), actions
}

// maybeStartIncremental starts the incremental loop if a partition is ready to move to it.
func (s *FetchScheduler[C]) maybeStartIncremental(now time.Time, actions *FetchActions) {
	if s.loops[Incremental].running {
		return
	}
	for _, m := range s.full {
		if m.shouldGoIncremental(now) {
			s.startLoop(actions, Incremental)
			return
		}
	}
}

// HasUpdate reports whether the response must be passed to a follower with the given high watermark
// and log start. data holds the response's batches for the partition.
func (a *FetchAnswer) HasUpdate(data []byte, high, start log.Offset) bool {
	return a.Code != partition.OK || a.Diverging || len(data) > 0 || a.HighWatermark != high || a.Start > start
}

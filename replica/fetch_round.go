package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A FetchRound is one request and response of a fetch loop. The caller creates it with Lane set to
// the loop's kind and reuses it for the following rounds, because a loop runs one round at a time.
type FetchRound[C any] struct {
	Lane FetchKind // the loop that runs this round

	// Asks holds the replicas to poll after Begin, the replicas in the request after BuildRequest,
	// and the replicas that the response applies to after HandleResponse.
	Asks     []FetchRoundPartition[C]
	MaxBytes int32 // per-partition limit for Follower.Request; 0 in an ack round
	// Request is ready to be sent after BuildRequest, unless the round is Idle. The next round
	// reuses its memory.
	Request FetchRequest
	Idle    bool // nothing is sent, because no partition needs a fetch or the broker is not registered
	Cut     bool // set by EndRound if FetchActions.End interrupted the round

	startedAt          time.Time
	responseHadChanges bool // the response had an update for a partition without an error
}

// A FetchRoundPartition is one replica's part of a [FetchRound].
type FetchRoundPartition[C any] struct {
	Copy     C          // the replica, as passed to FetchScheduler.Follow
	Sequence int64      // sequence number of the request that is being built or responded to
	Start    log.Offset // the leader's log start in the last response

	// The caller sets Part and Wants from [Follower.Request], and Cools from
	// [Follower.CanFetchIncrementally], before it calls BuildRequest.
	Part  FetchPartition
	Wants bool
	Cools bool

	At   int  // index of the partition in the response; set by HandleResponse
	News bool // the result of [FetchAnswer.HasUpdate]; the caller sets it before RecordUpdates

	responseCodeOK   bool // the partition's response code is OK
	scheduledReplica *ScheduledReplica[C]
}

// reset clears the results of the previous round, and keeps its memory.
func (r *FetchRound[C]) reset(now time.Time) {
	r.Asks = r.Asks[:0]
	r.Idle, r.Cut = false, false
	r.startedAt = now
	r.responseHadChanges = false
}

func (r *FetchRound[C]) addReplicas(members []*ScheduledReplica[C]) {
	for _, m := range members {
		r.Asks = append(r.Asks, FetchRoundPartition[C]{Copy: m.replica, scheduledReplica: m})
	}
}

// maxWaitWithOmittedPartitions caps the wait time of a full fetch that omits some partitions, so
// that those are polled again soon. It also applies to a copy, which new partitions do not interrupt.
const maxWaitWithOmittedPartitions = 20 * time.Millisecond

// Begin starts the next round of a loop. It returns false if there is nothing to request, in which
// case the loop stops.
func (s *FetchScheduler[C]) Begin(now time.Time, r *FetchRound[C]) bool {
	r.reset(now)
	s.loops.beginRound(r.Lane)
	var hasWork bool
	switch r.Lane {
	case Full:
		hasWork = s.beginFullFetch(now, r)
	case Incremental:
		hasWork = s.beginIncrementalFetch(now, r)
	default:
		s.acks.drainInto(r)
		hasWork = len(r.Asks) > 0
	}
	if !hasWork {
		s.loops.stop(r.Lane)
		clear(r.Asks[:cap(r.Asks)]) // removed partitions must not stay reachable
		return false
	}
	s.lastRequestSequence++
	r.Request.Sequence = s.lastRequestSequence
	r.MaxBytes = s.cfg.PartitionBytes
	if r.Lane == Ack {
		r.MaxBytes = 0
	}
	for i := range r.Asks {
		a := &r.Asks[i]
		a.Sequence, a.Start = s.lastRequestSequence, a.scheduledReplica.leaderStart
	}
	return true
}

// beginFullFetch completes the pending moves to full fetches, and adds all partitions that use full
// fetches to r. It reports whether there are any.
func (s *FetchScheduler[C]) beginFullFetch(now time.Time, r *FetchRound[C]) bool {
	s.fullFetchImminent = false // a flush from here on may be too late for this request
	s.copyInFlight = false
	s.full.drainIncoming(func(m *ScheduledReplica[C]) {
		if m.fetchesIncrementally() {
			s.moveToFullFetch(now, m)
		}
	})
	s.full.listIn(r)
	s.copying = s.copying && s.full.len() > 0
	return s.full.len() > 0
}

// beginIncrementalFetch moves the partitions that have become idle to incremental fetches, and adds
// to r those that are not in the leader's fetch session. It reports whether any partition uses
// incremental fetches.
func (s *FetchScheduler[C]) beginIncrementalFetch(now time.Time, r *FetchRound[C]) bool {
	s.incrementalFetchImminent = false // a flush from here on may be too late for this request
	s.full.removeIdle(s.clock(now), func(m *ScheduledReplica[C]) { s.incremental.add(s.clock(now), m) })
	if s.clock(now).prefersIncremental {
		s.incremental.rotateAwaiting()
	}
	s.incremental.listIn(r)
	return s.incremental.len() > 0
}

// BuildRequest builds r.Request from the results of polling the round's replicas. epoch is the
// sender's broker epoch, or 0 if the broker is not registered yet.
func (s *FetchScheduler[C]) BuildRequest(r *FetchRound[C], epoch partition.BrokerEpoch) FetchActions {
	var actions FetchActions
	polled := len(r.Asks)
	for i := range r.Asks {
		r.Asks[i].recordFetchEligibility(r.Lane)
	}
	if r.Lane == Incremental {
		s.addToFetchSession(r, &actions)
	}
	r.Asks = slices.DeleteFunc(r.Asks, func(a FetchRoundPartition[C]) bool { return !a.Wants })
	hasCopy := r.Lane == Full && s.listCopiesLast(r)
	parts := r.Request.Partitions[:0]
	for i := range r.Asks {
		parts = append(parts, r.Asks[i].Part)
	}
	r.Request = FetchRequest{From: s.cfg.Self, BrokerEpoch: epoch, Sequence: r.Request.Sequence, Partitions: parts}
	r.Idle = epoch == 0 || len(parts) == 0 && r.Lane != Incremental
	if r.Lane == Ack {
		return actions
	}
	wait := s.cfg.Wait
	if hasCopy || r.Lane == Full && len(parts) < polled {
		wait = min(wait, maxWaitWithOmittedPartitions)
	}
	r.Request.MaxWaitMs, r.Request.MinBytes, r.Request.MaxBytes = int32(wait/time.Millisecond), 1, s.cfg.MaxBytes
	r.Request.DeferInSession = s.active.hasMany(r.startedAt)
	if hasCopy {
		r.Request.MinBytes = 0
		s.copyInFlight = true
	}
	if r.Lane == Incremental {
		r.Request.Cold = true
		r.Request.After = s.incremental.beginFetch()
	}
	return actions
}

// recordFetchEligibility stores the result of polling the replica in its scheduler state.
func (a *FetchRoundPartition[C]) recordFetchEligibility(kind FetchKind) {
	if kind == Ack {
		return
	}
	a.scheduledReplica.canGoIncremental = a.Wants && a.Cools
	if a.Wants {
		a.scheduledReplica.sequence = a.Sequence
	}
}

// addToFetchSession records which of the round's partitions the leader will add to its session. A
// partition that cannot fetch now, or that must fetch even when idle, is left out and moves back to
// full fetches. The full loop is woken so that the partition's ack is not delayed.
func (s *FetchScheduler[C]) addToFetchSession(r *FetchRound[C], actions *FetchActions) {
	s.incremental.clearAwaiting()
	for i := range r.Asks {
		a := &r.Asks[i]
		m := a.scheduledReplica
		switch {
		case m.removed:
			a.Wants = false
		case m.canGoIncremental:
			s.incremental.enterSession(m, a.Part)
		default:
			a.Wants = false
			s.moveToFullFetch(r.startedAt, m)
			s.wakeFullLoop(actions)
		}
	}
}

var errFetchSessionLost = errors.New("replica: the leader does not know the cold fetch before")

// Err returns the error that applies to the whole response, or nil.
func (m *FetchResponse) Err() error {
	if m.Lost {
		return errFetchSessionLost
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
		s.handleFullFetchResponse(r, resp)
	case Incremental:
		s.handleIncrementalResponse(now, r, resp, &actions)
	default:
		s.handleAckResponse(r, resp, &actions)
	}
	return actions
}

func (s *FetchScheduler[C]) handleFullFetchResponse(r *FetchRound[C], resp *FetchResponse) {
	accepted := r.Asks[:0]
	for i := range r.Asks {
		a, result := &r.Asks[i], &resp.Partitions[i]
		if m := a.scheduledReplica; !m.removed && m.sequence == a.Sequence {
			m.leaderStart = result.Start
			m.backlog.record(result, a.Cools)
			a.At, a.responseCodeOK = i, result.Code == partition.OK
			accepted = append(accepted, *a)
		}
	}
	r.Asks = accepted
}

// handleIncrementalResponse sets r.Asks to the partitions in an incremental response, which
// the leader has removed from its session.
func (s *FetchScheduler[C]) handleIncrementalResponse(now time.Time, r *FetchRound[C], resp *FetchResponse, actions *FetchActions) {
	r.Asks = r.Asks[:0]
	for i := range resp.Partitions {
		result := &resp.Partitions[i]
		m := s.incremental.leaveSession(result.ID)
		if m == nil {
			continue
		}
		m.leaderStart = result.Start
		m.activity.recordUpdate(s.clock(now))
		if m.activity.preferredFetchKind(s.clock(now)) == Full {
			s.full.queueIncoming(m)
			s.loops.start(actions, Full)
		}
		r.Asks = append(r.Asks, FetchRoundPartition[C]{
			Copy: m.replica, Sequence: m.sequence, Start: m.leaderStart, Part: m.sessionRequest,
			At: i, responseCodeOK: result.Code == partition.OK, scheduledReplica: m,
		})
	}
}

// handleAckResponse moves the partitions whose ack was rejected to full fetches. A fetch has to
// repeat the ack, and an incremental partition might not be listed again for a long time.
func (s *FetchScheduler[C]) handleAckResponse(r *FetchRound[C], resp *FetchResponse, actions *FetchActions) {
	for i := range r.Asks {
		if a := &resp.Partitions[i]; a.Code != partition.OK || a.Diverging {
			s.forceFullFetch(actions, r.Asks[i].scheduledReplica)
		}
	}
	r.Asks = r.Asks[:0]
}

// HasUpdate reports whether the response must be passed to a follower with the given high watermark
// and log start. data holds the response's batches for the partition.
func (a *FetchAnswer) HasUpdate(data []byte, high, start log.Offset) bool {
	return a.Code != partition.OK || a.Diverging || len(data) > 0 || a.HighWatermark != high || a.Start > start || a.CaughtUp
}

// RecordUpdates records the partitions for which the caller has set News. If a fetch had
// updates, the next one follows immediately and can carry the acks.
func (s *FetchScheduler[C]) RecordUpdates(now time.Time, r *FetchRound[C]) {
	for i := range r.Asks {
		a := &r.Asks[i]
		if !a.News {
			continue
		}
		r.responseHadChanges = r.responseHadChanges || a.responseCodeOK // a partition with an error has its own backoff
		if a.responseCodeOK {
			s.active.record(now, &a.scheduledReplica.countedIn, s.cfg.ManyPartitions)
		}
		if r.Lane == Full {
			a.scheduledReplica.activity.recordUpdate(s.clock(now)) // handleIncrementalResponse has already counted incremental updates
		}
	}
	if r.Lane == Full {
		s.fullFetchImminent = r.responseHadChanges
	}
	if r.Lane == Incremental {
		s.incrementalFetchImminent = r.responseHadChanges && s.active.hasMany(now)
	}
}

// EndRound ends a round and returns how long the loop must wait before the next one. failed means
// that no valid response arrived.
func (s *FetchScheduler[C]) EndRound(now time.Time, r *FetchRound[C], failed bool) (time.Duration, FetchActions) {
	var actions FetchActions
	switch r.Lane {
	case Full:
		s.copyInFlight = false
		if !s.loops[Incremental].running && s.full.hasIdle(s.clock(now)) {
			s.loops.start(&actions, Incremental)
		}
	case Incremental:
		if !failed {
			s.incremental.fetchSucceeded(r.Request.Sequence)
		}
	default:
		s.finishAckRequest(r, &actions)
		return 0, actions // the next request carries different acks, so it needs no backoff
	}
	loop := &s.loops[r.Lane]
	r.Cut = loop.interrupted
	if r.Cut {
		return 0, actions // the failure of an interrupted request is not the leader's fault
	}
	return loop.nextDelay(failed, r.responseHadChanges, now.Sub(r.startedAt)), actions
}

// finishAckRequest moves the partitions whose ack got no response to full fetches. After a response
// the round is empty, so there are none.
func (s *FetchScheduler[C]) finishAckRequest(r *FetchRound[C], actions *FetchActions) {
	if r.Idle {
		return
	}
	for i := range r.Asks {
		s.forceFullFetch(actions, r.Asks[i].scheduledReplica)
	}
}

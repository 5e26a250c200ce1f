package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A FetchRound is one request and response of a fetch loop. The caller creates it with Lane set to
// the loop's kind and reuses it for the following rounds, because a loop runs one round at a time.
type FetchRound[C any] struct {
	Lane FetchKind

	// Asks holds the replicas to poll after Begin, the replicas in the request after BuildRequest,
	// and the replicas that the response applies to after HandleResponse.
	Asks     []RoundPartition[C]
	MaxBytes int32 // per-partition limit for Follower.Request; 0 in an ack round
	// Request is ready to be sent after BuildRequest, unless the round is Idle. The next round
	// reuses its memory.
	Request FetchRequest
	Idle    bool // nothing is sent, because no partition needs a fetch or the broker is not registered
	Cut     bool // set by EndRound if FetchActions.End interrupted the round

	startedAt time.Time
	hadUpdate bool // the response had an update for a partition without an error
}

// A RoundPartition is one replica's part of a [FetchRound].
type RoundPartition[C any] struct {
	Copy     C
	Sequence int64      // sequence number of the request that is being built or responded to
	Start    log.Offset // the leader's log start in the last response

	// The caller sets Part and Wants from [Follower.Request], and Cools from
	// [Follower.CanFetchIncrementally], before it calls BuildRequest.
	Part  FetchPartition
	Wants bool
	Cools bool

	At   int  // index of the partition in the response; set by HandleResponse
	News bool // the result of [FetchAnswer.HasUpdate]; the caller sets it before RecordUpdates

	ok        bool // the partition's response code is OK
	scheduled *ScheduledReplica[C]
}

const repollWait = 20 * time.Millisecond // maximum wait of a full fetch that omits partitions, so that they are polled again soon

// Begin starts the next round of a loop. It returns false if there is nothing to request, in which
// case the loop stops.
func (s *FetchScheduler[C]) Begin(now time.Time, r *FetchRound[C]) bool {
	r.Asks, r.Idle, r.Cut = r.Asks[:0], false, false
	r.startedAt, r.hadUpdate = now, false
	s.loops[r.Lane].interrupted = false
	switch r.Lane {
	case Full:
		if s.beginFull(now, r); len(s.full) == 0 {
			return s.stopLoop(r)
		}
	case Incremental:
		if s.beginIncremental(now, r); len(s.incremental) == 0 {
			return s.stopLoop(r)
		}
	default:
		if s.beginAck(r); len(r.Asks) == 0 {
			return s.stopLoop(r)
		}
	}
	s.sequence++
	r.Request.Sequence = s.sequence
	if r.MaxBytes = s.cfg.PartitionBytes; r.Lane == Ack {
		r.MaxBytes = 0
	}
	for i := range r.Asks {
		a := &r.Asks[i]
		a.Sequence, a.Start = s.sequence, a.scheduled.leaderStart
	}
	return true
}

// stopLoop marks the round's loop as stopped. It always returns false, for Begin to return.
func (s *FetchScheduler[C]) stopLoop(r *FetchRound[C]) bool {
	s.loops[r.Lane] = fetchLoop{}
	clear(r.Asks[:cap(r.Asks)]) // removed partitions must not stay reachable
	return false
}

// beginFull adopts the partitions that are moving to full fetches and fills the round. The order is
// rotated each round, because the last partitions get no records if the response reaches its size
// limit.
func (s *FetchScheduler[C]) beginFull(now time.Time, r *FetchRound[C]) {
	s.fullFetchImminent = false // a flush from here on may be too late for this request
	for _, m := range s.movingToFull {
		if m.movingToFull = false; !m.removed && m.activity.current() == Incremental {
			s.notInSession = removeFirst(s.notInSession, m)
			s.moveToFull(now, m)
		}
	}
	clear(s.movingToFull)
	s.movingToFull = s.movingToFull[:0]
	if len(s.full) > 0 {
		s.rotation = (s.rotation + 1) % len(s.full)
		r.addReplicas(s.full[s.rotation:])
		r.addReplicas(s.full[:s.rotation])
	}
}

// beginIncremental adopts the partitions that have become idle, and fills the round with all
// incremental partitions that are not in the leader's session.
func (s *FetchScheduler[C]) beginIncremental(now time.Time, r *FetchRound[C]) {
	s.full = slices.DeleteFunc(s.full, func(m *ScheduledReplica[C]) bool {
		if !m.shouldGoIncremental(now) {
			return false
		}
		m.activity.switchTo(now, Incremental)
		s.incremental[m.id] = m
		s.notInSession = append(s.notInSession, m)
		return true
	})
	if len(s.incremental) == 0 {
		s.lastIncremental = 0
	}
	if s.lastIncremental == 0 {
		s.resetSession()
	}
	r.addReplicas(s.notInSession)
}

// resetSession makes the next incremental fetch list all incremental partitions again.
func (s *FetchScheduler[C]) resetSession() {
	s.notInSession = s.notInSession[:0]
	for _, m := range s.incremental {
		m.inSession = false
		s.notInSession = append(s.notInSession, m)
	}
	slices.SortFunc(s.notInSession, func(a, b *ScheduledReplica[C]) int { return a.id.Compare(b.id) })
}

func (r *FetchRound[C]) addReplicas(members []*ScheduledReplica[C]) {
	for _, m := range members {
		r.Asks = append(r.Asks, RoundPartition[C]{Copy: m.replica, scheduled: m})
	}
}

// BuildRequest builds r.Request from the results of polling the round's replicas. epoch is the
// sender's broker epoch, or 0 if the broker is not registered yet.
func (s *FetchScheduler[C]) BuildRequest(r *FetchRound[C], epoch partition.BrokerEpoch) FetchActions {
	var actions FetchActions
	polled := len(r.Asks)
	for i := range r.Asks {
		r.Asks[i].recordPoll(r.Lane)
	}
	if r.Lane == Incremental {
		s.addToSession(r, &actions)
	}
	r.Asks = slices.DeleteFunc(r.Asks, func(a RoundPartition[C]) bool { return !a.Wants })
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
	if r.Lane == Full && len(parts) < polled {
		wait = min(wait, repollWait)
	}
	r.Request.MaxWaitMs, r.Request.MinBytes, r.Request.MaxBytes = int32(wait/time.Millisecond), 1, s.cfg.MaxBytes
	if r.Lane == Incremental {
		r.Request.Cold, r.Request.After = true, s.lastIncremental
		s.lastIncremental = 0 // the session's contents are uncertain until the response arrives
	}
	return actions
}

// recordPoll stores the result of polling the replica in its scheduler state.
func (a *RoundPartition[C]) recordPoll(kind FetchKind) {
	if kind == Ack {
		return
	}
	a.scheduled.canGoIncremental = a.Wants && a.Cools
	if a.Wants {
		a.scheduled.sequence = a.Sequence
	}
}

// addToSession records which of the round's partitions the leader will add to its session. A
// partition that cannot fetch now, or that must fetch even when idle, is left out and moves back to
// full fetches. The full loop is woken so that the partition's ack is not delayed.
func (s *FetchScheduler[C]) addToSession(r *FetchRound[C], actions *FetchActions) {
	for i := range r.Asks {
		a := &r.Asks[i]
		m := a.scheduled
		switch {
		case m.removed:
			a.Wants = false
		case m.canGoIncremental:
			m.inSession, m.sessionRequest = true, a.Part
		default:
			a.Wants = false
			s.moveToFull(r.startedAt, m)
			s.wakeLoop(actions, Full)
		}
	}
	clear(s.notInSession)
	s.notInSession = s.notInSession[:0]
}

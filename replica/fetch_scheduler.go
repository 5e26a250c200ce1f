package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A FetchScheduler decides when a broker fetches which partitions from one leader. It covers all
// partitions for which the broker follows that leader. C is the caller's type for a local replica.
//
// The scheduler drives three fetch loops, one per [FetchKind], each with at most one request in
// flight. A full fetch lists all its partitions every time. An incremental fetch covers the
// partitions in the leader's fetch session and lists only additions. Ack requests report flushed
// offsets alongside both.
//
// Each partition belongs to either the full or the incremental loop, depending on how often it has
// updates. It moves when the receiving loop builds its next request. Until then the old loop keeps
// serving it, so an ordinary move never cancels a fetch.
//
// These rules keep the two loops consistent for each partition:
//
//  1. Requests of all kinds are built one at a time, between [FetchScheduler.Begin] and
//     [FetchScheduler.BuildRequest]. In that interval partitions move between loops, the request
//     gets its sequence number, and the replicas are polled. A higher sequence number therefore
//     never carries older replica state, and the loop that took a partition last has the higher
//     number.
//  2. Only the response to a partition's latest request for records is used, whatever the order in
//     which responses arrive. The scheduler drops the others, and [Follower.Step] drops a response
//     that is superseded after the scheduler accepted it.
//  3. The leader has one wait list entry per partition and follower, for the highest sequence
//     number. A newer request of either kind replaces the entry. An older request that is still
//     being processed leaves the newer entry in place. See [WaitList].
//  4. Each incremental fetch of a session names its predecessor. If that is not the leader's latest
//     fetch, because the leader has restarted or a response was lost, or if the broker epoch
//     differs, the leader changes nothing and reports the session as lost. After that, or after any
//     failed incremental fetch, the contents of the session are uncertain, so the next one starts a
//     new session and lists all partitions. See [FetchSession].
//  5. The leader removes a partition from the session when it reports it. The follower applies the
//     response and lists the partition again with its new offsets, and the leader responds
//     immediately if it has changed in the meantime. Each fetch thus detects any problem that arose
//     since the previous one, as if there were a single loop.
//  6. The leader watches a partition for the role in which it validated the fetch, and reports any
//     change of that role. After a new leader epoch, or a restart of the same one, the partition is
//     listed again. In a new epoch the follower also starts with full fetches.
//  7. A partition uses full fetches if it needs to fetch even when idle: it is backing off or
//     stopped, is not in the ISR, still has records that the leader has deleted, or its last ack
//     may have been lost.
//
// Calls return [FetchActions] for the caller to execute. The caller runs each started loop as
// follows:
//
//	for Begin {                           // if false, the loop stops until it is started again
//		poll each replica of the round    // no other round may begin before BuildRequest
//		BuildRequest
//		send the request                  // unless the round is Idle
//		HandleResponse                    // this and the next three steps need a valid response
//		set News on the updated replicas
//		RecordUpdates
//		pass the response to those replicas
//		EndRound, then wait for the returned time
//	}
//
// A FetchScheduler is not safe for concurrent use.
type FetchScheduler[C any] struct {
	cfg FetchSchedulerConfig

	loops               [numFetchKinds]fetchLoop
	lastRequestSequence int64 // sequence number of the latest request

	fullFetchReplicas    []*ScheduledReplica[C]
	roundRobinIndex      int                    // index in full of the partition that the latest fetch listed first
	switchingToFullFetch []*ScheduledReplica[C] // replicas that move to full fetches in the next full round
	fullFetchImminent    bool                   // the last full response had updates, so the next fetch follows at once and carries the acks

	incrementalFetchReplicas map[partition.ID]*ScheduledReplica[C]
	awaitingFetchSession     []*ScheduledReplica[C] // incremental replicas that are not in the leader's session
	lastIncrementalSequence  int64                  // sequence number of the latest incremental fetch if it succeeded; 0 starts a new session

	pendingAcks []*ScheduledReplica[C] // replicas whose flushed offset must be sent to the leader
}

// A FetchSchedulerConfig holds the settings for all fetches from one leader. All fields must be
// set.
type FetchSchedulerConfig struct {
	Self           partition.BrokerID
	Wait           time.Duration // how long the leader may delay a fetch
	MaxBytes       int32         // size limit of a response
	PartitionBytes int32         // size limit per partition of a response
}

// fetchLoop is the state of the loop for one fetch kind.
type fetchLoop struct {
	running     bool
	interrupted bool // the request, or the backoff after it, was interrupted during the current round
	backoff
}

// A ScheduledReplica is the scheduler's handle for a replica that follows the leader in one leader
// epoch.
type ScheduledReplica[C any] struct {
	replica          C
	id               partition.ID
	activity         partitionActivityTracker
	removed          bool
	movingToFull     bool       // queued in FetchScheduler.switchingToFullFetch
	canGoIncremental bool       // the replica may use incremental fetches once it is idle
	ackPending       bool       // queued in FetchScheduler.pendingAcks
	leaderStart      log.Offset // the leader's log start in the last response

	sequence       int64          // sequence number of the latest request for this replica's records
	inSession      bool           // the partition is in the leader's fetch session
	sessionRequest FetchPartition // the request that added the partition to the session
}

// FetchActions lists the actions that the caller must perform. Both arrays are indexed by
// [FetchKind].
type FetchActions struct {
	// Start marks the stopped loops that must be started.
	Start [numFetchKinds]bool
	// End marks the running loops whose request or backoff must be interrupted, so that their next
	// round starts immediately.
	End [numFetchKinds]bool
}

// NewFetchScheduler returns a scheduler without any partitions.
func NewFetchScheduler[C any](cfg FetchSchedulerConfig) *FetchScheduler[C] {
	return &FetchScheduler[C]{cfg: cfg, incrementalFetchReplicas: make(map[partition.ID]*ScheduledReplica[C])}
}

// Follow adds a replica that starts to follow the leader in a new epoch. It begins with full
// fetches.
func (s *FetchScheduler[C]) Follow(now time.Time, id partition.ID, c C) (*ScheduledReplica[C], FetchActions) {
	m := &ScheduledReplica[C]{replica: c, id: id}
	m.activity.switchTo(now, Full)
	s.fullFetchReplicas = append(s.fullFetchReplicas, m)
	var actions FetchActions
	s.wakeFetchLoop(&actions, Full)
	return m, actions
}

// Remove removes a replica that no longer follows the leader, or no longer in that epoch. If it was
// the last replica of its loop, the loop's request is interrupted.
func (s *FetchScheduler[C]) Remove(m *ScheduledReplica[C]) FetchActions {
	var actions FetchActions
	if m.removed {
		return actions
	}
	m.removed = true
	s.pendingAcks = removeFirst(s.pendingAcks, m)
	kind := m.activity.currentFetchKind()
	if kind == Incremental {
		delete(s.incrementalFetchReplicas, m.id)
		s.awaitingFetchSession = removeFirst(s.awaitingFetchSession, m)
	} else {
		s.fullFetchReplicas = removeFirst(s.fullFetchReplicas, m)
	}
	if kind == Full && len(s.fullFetchReplicas) == 0 || kind == Incremental && len(s.incrementalFetchReplicas) == 0 {
		s.wakeFetchLoop(&actions, kind)
	}
	return actions
}

// ForceFullFetch moves a replica from incremental to full fetches and triggers the next full fetch
// immediately. It is used when the leader's view of the replica may be out of date.
func (s *FetchScheduler[C]) ForceFullFetch(m *ScheduledReplica[C]) FetchActions {
	var actions FetchActions
	s.forceFullFetch(&actions, m)
	return actions
}

func (s *FetchScheduler[C]) forceFullFetch(actions *FetchActions, m *ScheduledReplica[C]) {
	if !m.removed && m.activity.currentFetchKind() == Incremental {
		s.queueForFullFetch(m)
		s.wakeFetchLoop(actions, Full)
	}
}

// queueForFullFetch schedules an incremental replica to move to full fetches in the next full
// round.
func (s *FetchScheduler[C]) queueForFullFetch(m *ScheduledReplica[C]) {
	if !m.movingToFull {
		m.movingToFull = true
		s.switchingToFullFetch = append(s.switchingToFullFetch, m)
	}
}

// moveToFullFetch moves a replica from incremental to full fetches.
func (s *FetchScheduler[C]) moveToFullFetch(now time.Time, m *ScheduledReplica[C]) {
	delete(s.incrementalFetchReplicas, m.id)
	m.inSession, m.canGoIncremental = false, false
	m.activity.switchTo(now, Full)
	s.fullFetchReplicas = append(s.fullFetchReplicas, m)
}

// shouldSwitchToIncrementalFetch reports whether a replica should move from full to incremental
// fetches.
func (m *ScheduledReplica[C]) shouldSwitchToIncrementalFetch(now time.Time) bool {
	return m.canGoIncremental && m.activity.preferredFetchKind(now) == Incremental
}

// startFetchLoop requests that a loop be started, unless it is running.
func (s *FetchScheduler[C]) startFetchLoop(actions *FetchActions, kind FetchKind) {
	if w := &s.loops[kind]; !w.running {
		w.running = true
		actions.Start[kind] = true
	}
}

// wakeFetchLoop makes a loop begin its next round immediately, so that it picks up a change to its
// partitions.
func (s *FetchScheduler[C]) wakeFetchLoop(actions *FetchActions, kind FetchKind) {
	if w := &s.loops[kind]; w.running && !actions.Start[kind] {
		w.interrupted = true
		actions.End[kind] = true
	}
	s.startFetchLoop(actions, kind)
}

func removeFirst[T comparable](list []T, item T) []T {
	if i := slices.Index(list, item); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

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

// maxWaitWithOmittedPartitions caps the wait time of a full fetch that omits some partitions, so
// that those are polled again soon.
const maxWaitWithOmittedPartitions = 20 * time.Millisecond

// Begin starts the next round of a loop. It returns false if there is nothing to request, in which
// case the loop stops.
func (s *FetchScheduler[C]) Begin(now time.Time, r *FetchRound[C]) bool {
	r.Asks, r.Idle, r.Cut = r.Asks[:0], false, false
	r.startedAt, r.responseHadChanges = now, false
	s.loops[r.Lane].interrupted = false
	switch r.Lane {
	case Full:
		if s.beginFullFetch(now, r); len(s.fullFetchReplicas) == 0 {
			return s.stopFetchLoop(r)
		}
	case Incremental:
		if s.beginIncrementalFetch(now, r); len(s.incrementalFetchReplicas) == 0 {
			return s.stopFetchLoop(r)
		}
	default:
		if s.beginAckRequest(r); len(r.Asks) == 0 {
			return s.stopFetchLoop(r)
		}
	}
	s.lastRequestSequence++
	r.Request.Sequence = s.lastRequestSequence
	if r.MaxBytes = s.cfg.PartitionBytes; r.Lane == Ack {
		r.MaxBytes = 0
	}
	for i := range r.Asks {
		a := &r.Asks[i]
		a.Sequence, a.Start = s.lastRequestSequence, a.scheduledReplica.leaderStart
	}
	return true
}

// stopFetchLoop marks the round's loop as stopped. It always returns false, for Begin to return.
func (s *FetchScheduler[C]) stopFetchLoop(r *FetchRound[C]) bool {
	s.loops[r.Lane] = fetchLoop{}
	clear(r.Asks[:cap(r.Asks)]) // removed partitions must not stay reachable
	return false
}

// beginFullFetch completes the pending moves to full fetches, and adds all partitions that use full
// fetches to r. The order is rotated each round, because the last partitions get no records if the
// response reaches its size limit.
func (s *FetchScheduler[C]) beginFullFetch(now time.Time, r *FetchRound[C]) {
	s.fullFetchImminent = false // a flush from here on may be too late for this request
	for _, m := range s.switchingToFullFetch {
		if m.movingToFull = false; !m.removed && m.activity.currentFetchKind() == Incremental {
			s.awaitingFetchSession = removeFirst(s.awaitingFetchSession, m)
			s.moveToFullFetch(now, m)
		}
	}
	clear(s.switchingToFullFetch)
	s.switchingToFullFetch = s.switchingToFullFetch[:0]
	if len(s.fullFetchReplicas) > 0 {
		s.roundRobinIndex = (s.roundRobinIndex + 1) % len(s.fullFetchReplicas)
		r.addReplicas(s.fullFetchReplicas[s.roundRobinIndex:])
		r.addReplicas(s.fullFetchReplicas[:s.roundRobinIndex])
	}
}

// beginIncrementalFetch moves the partitions that have become idle to incremental fetches, and adds
// to r all incremental partitions that are not in the leader's fetch session.
func (s *FetchScheduler[C]) beginIncrementalFetch(now time.Time, r *FetchRound[C]) {
	s.fullFetchReplicas = slices.DeleteFunc(s.fullFetchReplicas, func(m *ScheduledReplica[C]) bool {
		if !m.shouldSwitchToIncrementalFetch(now) {
			return false
		}
		m.activity.switchTo(now, Incremental)
		s.incrementalFetchReplicas[m.id] = m
		s.awaitingFetchSession = append(s.awaitingFetchSession, m)
		return true
	})
	if len(s.incrementalFetchReplicas) == 0 {
		s.lastIncrementalSequence = 0
	}
	if s.lastIncrementalSequence == 0 {
		s.resetFetchSession()
	}
	r.addReplicas(s.awaitingFetchSession)
}

// resetFetchSession makes the next incremental fetch list all incremental partitions again.
func (s *FetchScheduler[C]) resetFetchSession() {
	s.awaitingFetchSession = s.awaitingFetchSession[:0]
	for _, m := range s.incrementalFetchReplicas {
		m.inSession = false
		s.awaitingFetchSession = append(s.awaitingFetchSession, m)
	}
	slices.SortFunc(s.awaitingFetchSession, func(a, b *ScheduledReplica[C]) int { return a.id.Compare(b.id) })
}

func (r *FetchRound[C]) addReplicas(members []*ScheduledReplica[C]) {
	for _, m := range members {
		r.Asks = append(r.Asks, FetchRoundPartition[C]{Copy: m.replica, scheduledReplica: m})
	}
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
		wait = min(wait, maxWaitWithOmittedPartitions)
	}
	r.Request.MaxWaitMs, r.Request.MinBytes, r.Request.MaxBytes = int32(wait/time.Millisecond), 1, s.cfg.MaxBytes
	if r.Lane == Incremental {
		r.Request.Cold, r.Request.After = true, s.lastIncrementalSequence
		s.lastIncrementalSequence = 0 // the session's contents are uncertain until the response arrives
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
	for i := range r.Asks {
		a := &r.Asks[i]
		m := a.scheduledReplica
		switch {
		case m.removed:
			a.Wants = false
		case m.canGoIncremental:
			m.inSession, m.sessionRequest = true, a.Part
		default:
			a.Wants = false
			s.moveToFullFetch(r.startedAt, m)
			s.wakeFetchLoop(actions, Full)
		}
	}
	clear(s.awaitingFetchSession)
	s.awaitingFetchSession = s.awaitingFetchSession[:0]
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
		m := s.incrementalFetchReplicas[result.ID]
		if m == nil || !m.inSession {
			continue
		}
		m.inSession, m.leaderStart = false, result.Start
		s.awaitingFetchSession = append(s.awaitingFetchSession, m)
		m.activity.recordUpdate(now)
		if m.activity.preferredFetchKind(now) == Full {
			s.queueForFullFetch(m)
			s.startFetchLoop(actions, Full)
		}
		r.Asks = append(r.Asks, FetchRoundPartition[C]{
			Copy: m.replica, Sequence: m.sequence, Start: m.leaderStart, Part: m.sessionRequest,
			At: i, responseCodeOK: result.Code == partition.OK, scheduledReplica: m,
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
		r.responseHadChanges = r.responseHadChanges || a.responseCodeOK // a partition with an error has its own backoff
		if r.Lane == Full {
			a.scheduledReplica.activity.recordUpdate(now) // handleIncrementalResponse has already counted incremental updates
		}
	}
	if r.Lane == Full {
		s.fullFetchImminent = r.responseHadChanges
	}
}

// EndRound ends a round and returns how long the loop must wait before the next one. failed means
// that no valid response arrived.
func (s *FetchScheduler[C]) EndRound(now time.Time, r *FetchRound[C], failed bool) (time.Duration, FetchActions) {
	var actions FetchActions
	switch r.Lane {
	case Full:
		s.maybeStartIncrementalLoop(now, &actions)
	case Incremental:
		if !failed {
			s.lastIncrementalSequence = r.Request.Sequence
		}
	default:
		s.finishAckRequest(r, &actions)
		return 0, actions // the next request carries different acks, so it needs no backoff
	}
	w := &s.loops[r.Lane]
	if r.Cut = w.interrupted; r.Cut {
		return 0, actions // the failure of an interrupted request is not the leader's fault
	}
	return w.nextDelay(failed, r.responseHadChanges, now.Sub(r.startedAt)), actions
}

// maybeStartIncrementalLoop starts the incremental loop if a partition is ready to move to it.
func (s *FetchScheduler[C]) maybeStartIncrementalLoop(now time.Time, actions *FetchActions) {
	if s.loops[Incremental].running {
		return
	}
	for _, m := range s.fullFetchReplicas {
		if m.shouldSwitchToIncrementalFetch(now) {
			s.startFetchLoop(actions, Incremental)
			return
		}
	}
}

// HasUpdate reports whether the response must be passed to a follower with the given high watermark
// and log start. data holds the response's batches for the partition.
func (a *FetchAnswer) HasUpdate(data []byte, high, start log.Offset) bool {
	return a.Code != partition.OK || a.Diverging || len(data) > 0 || a.HighWatermark != high || a.Start > start
}

// Ack schedules an ack request that reports a replica's flushed offset. Acks that are scheduled
// while one request is in flight are batched into the next. flushedInline means that the replica
// was flushed as part of its append, in which case a full fetch that is about to be sent carries
// the ack instead.
func (s *FetchScheduler[C]) Ack(m *ScheduledReplica[C], flushedInline bool) FetchActions {
	var actions FetchActions
	if m.removed || flushedInline && s.fullFetchImminent && m.activity.currentFetchKind() == Full {
		return actions
	}
	if !m.ackPending {
		m.ackPending = true
		s.pendingAcks = append(s.pendingAcks, m)
	}
	s.startFetchLoop(&actions, Ack)
	return actions
}

// beginAckRequest adds the replicas with a pending ack to r, and empties the queue.
func (s *FetchScheduler[C]) beginAckRequest(r *FetchRound[C]) {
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
			s.forceFullFetch(actions, r.Asks[i].scheduledReplica)
		}
	}
	r.Asks = r.Asks[:0]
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

// Count returns the number of replicas that use full and incremental fetches, and how many of the
// latter are in the leader's session.
func (s *FetchScheduler[C]) Count() (full, incremental, inSession int) {
	return len(s.fullFetchReplicas), len(s.incrementalFetchReplicas), len(s.incrementalFetchReplicas) - len(s.awaitingFetchSession)
}

// Check returns an error if one of these invariants is violated. Each replica is in exactly the
// loop that its activity tracker names. An incremental replica is either in the leader's session or
// queued for the next incremental fetch. Every loop that has work is running.
func (s *FetchScheduler[C]) Check() error {
	for _, m := range s.fullFetchReplicas {
		if m.removed || m.inSession || m.activity.currentFetchKind() != Full {
			return fmt.Errorf("replica: hot partition %v: %+v", m.id, *m)
		}
	}
	queued := make(map[*ScheduledReplica[C]]bool, len(s.awaitingFetchSession))
	for _, m := range s.awaitingFetchSession {
		queued[m] = true
	}
	for id, m := range s.incrementalFetchReplicas {
		if m.removed || m.id != id || m.activity.currentFetchKind() != Incremental || m.inSession == queued[m] {
			return fmt.Errorf("replica: cold partition %v, to be named %t: %+v", id, queued[m], *m)
		}
	}
	if len(queued) > len(s.incrementalFetchReplicas) || len(queued) != len(s.awaitingFetchSession) {
		return fmt.Errorf("replica: %d partitions to be named of %d cold ones", len(s.awaitingFetchSession), len(s.incrementalFetchReplicas))
	}
	for kind, waiting := range [numFetchKinds]int{len(s.fullFetchReplicas) + len(s.switchingToFullFetch), len(s.incrementalFetchReplicas), len(s.pendingAcks)} {
		if waiting > 0 && !s.loops[kind].running {
			return fmt.Errorf("replica: %d partitions wait for the %v lane, which rests", waiting, FetchKind(kind))
		}
	}
	return nil
}

// A FetchKind identifies one of the three fetch loops that a broker runs for each leader. Every
// followed partition belongs to either the Full or the Incremental loop. See [FetchScheduler].
type FetchKind uint8

const (
	// Full fetches list all their partitions in every request. They carry the active partitions and
	// those that the follower has just started to fetch.
	Full FetchKind = iota
	// Incremental fetches list only the partitions that are not yet in the leader's fetch session.
	// The leader watches the others and reports those that change.
	Incremental
	// Ack requests run alongside the other two kinds. They report flushed offsets and fetch no
	// records.
	Ack

	numFetchKinds
)

// String returns the kind's name in diagnostics: "hot" for Full, "cold" for Incremental and
// "beside" for Ack.
func (k FetchKind) String() string {
	switch k {
	case Full:
		return "hot"
	case Incremental:
		return "cold"
	default:
		return "beside"
	}
}

const (
	// partitionIdleTimeout is how long a partition must go without updates to move to incremental
	// fetches.
	partitionIdleTimeout = 500 * time.Millisecond
	// minUpdatesForFullFetch is the number of updates within partitionIdleTimeout that moves a
	// partition back to full fetches. A single record causes two updates: its data and its commit.
	minUpdatesForFullFetch = 4
)

// partitionActivityTracker chooses a partition's fetch kind from how often it has updates. The
// thresholds for the two directions are far apart, so that partitions do not flap. The zero value
// is Full with no updates.
type partitionActivityTracker struct {
	kind    FetchKind
	since   time.Time // Full: time of the last update; Incremental: time of the first counted update
	updates int       // Incremental only: number of updates counted from since
}

// currentFetchKind returns the partition's current fetch kind.
func (p *partitionActivityTracker) currentFetchKind() FetchKind { return p.kind }

// switchTo sets the partition's fetch kind and restarts the tracking.
func (p *partitionActivityTracker) switchTo(now time.Time, kind FetchKind) {
	*p = partitionActivityTracker{kind: kind, since: now}
}

// recordUpdate records that a response had an update for the partition.
func (p *partitionActivityTracker) recordUpdate(now time.Time) {
	switch {
	case p.kind == Full:
		p.since = now
	case p.updates == 0 || now.Sub(p.since) > partitionIdleTimeout:
		p.since, p.updates = now, 1
	default:
		p.updates++
	}
}

// preferredFetchKind returns the fetch kind that suits the partition's recent activity.
func (p *partitionActivityTracker) preferredFetchKind(now time.Time) FetchKind {
	switch {
	case p.kind == Full && now.Sub(p.since) >= partitionIdleTimeout, p.kind == Incremental && p.updates < minUpdatesForFullFetch:
		return Incremental
	default:
		return Full
	}
}

// CanFetchIncrementally reports whether it is enough for the leader to respond only when the
// partition changes. start is the leader's log start. The result is false in these cases:
//
//   - The follower is waiting for a write, backing off, suspended or stopped, and will need to send
//     a request later.
//   - It has not yet deleted the records that the leader has deleted.
//   - It is not in the ISR. It must keep fetching in order to join, because the leader considers a
//     follower caught up only for a limited time.
func (f *Follower) CanFetchIncrementally(now time.Time, start log.Offset) bool {
	return !f.writePending && !f.fencedByNewerEpoch && f.fetchStoppedErr == nil && !now.Before(f.backoffUntil) &&
		f.reportedLogStart() >= start && slices.Contains(f.state.ISR, f.self)
}

const (
	minFetchLoopBackoff = time.Millisecond // also the time below which a response counts as immediate
	maxFetchLoopBackoff = 100 * time.Millisecond
)

// backoff keeps a fetch loop from spinning on failures or on immediate empty responses.
type backoff struct {
	delay                time.Duration
	lastResponseWasEmpty bool // the previous response was immediate and had no update
}

// nextDelay returns how long to wait before the next fetch, given the outcome and duration of the
// last one.
func (b *backoff) nextDelay(failed, hadUpdate bool, took time.Duration) time.Duration {
	switch {
	case !failed && (hadUpdate || took >= minFetchLoopBackoff):
		*b = backoff{}
	case !failed && !b.lastResponseWasEmpty:
		b.lastResponseWasEmpty = true // tolerate one, because an ack may have overtaken the fetch and made it stale
	default:
		b.delay = min(max(2*b.delay, minFetchLoopBackoff), maxFetchLoopBackoff)
		return b.delay
	}
	return 0
}

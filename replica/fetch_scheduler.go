package replica

import (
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
//     stopped, is not in the ISR, has not deleted the records that the leader has, or its last ack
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

	loops    [numFetchKinds]fetchLoop
	sequence int64 // sequence number of the latest request

	full              []*ScheduledReplica[C]
	rotation          int                    // index in full of the partition that the latest fetch listed first
	movingToFull      []*ScheduledReplica[C] // replicas that move to full fetches in the next full round
	fullFetchImminent bool                   // the last full response had updates, so the next fetch follows at once and carries the acks

	incremental     map[partition.ID]*ScheduledReplica[C]
	notInSession    []*ScheduledReplica[C] // incremental replicas that are not in the leader's session
	lastIncremental int64                  // sequence number of the latest incremental fetch if it succeeded; 0 starts a new session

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
	activity         activityTracker
	removed          bool
	movingToFull     bool       // queued in FetchScheduler.movingToFull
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
	return &FetchScheduler[C]{cfg: cfg, incremental: make(map[partition.ID]*ScheduledReplica[C])}
}

// Follow adds a replica that starts to follow the leader in a new epoch. It begins with full
// fetches.
func (s *FetchScheduler[C]) Follow(now time.Time, id partition.ID, c C) (*ScheduledReplica[C], FetchActions) {
	m := &ScheduledReplica[C]{replica: c, id: id}
	m.activity.switchTo(now, Full)
	s.full = append(s.full, m)
	var actions FetchActions
	s.wakeLoop(&actions, Full)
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
	kind := m.activity.current()
	if kind == Incremental {
		delete(s.incremental, m.id)
		s.notInSession = removeFirst(s.notInSession, m)
	} else {
		s.full = removeFirst(s.full, m)
	}
	if kind == Full && len(s.full) == 0 || kind == Incremental && len(s.incremental) == 0 {
		s.wakeLoop(&actions, kind)
	}
	return actions
}

// ForceFull moves a replica from incremental to full fetches and triggers the next full fetch
// immediately. It is used when the leader's view of the replica may be out of date.
func (s *FetchScheduler[C]) ForceFull(m *ScheduledReplica[C]) FetchActions {
	var actions FetchActions
	s.forceFull(&actions, m)
	return actions
}

func (s *FetchScheduler[C]) forceFull(actions *FetchActions, m *ScheduledReplica[C]) {
	if !m.removed && m.activity.current() == Incremental {
		s.queueForFull(m)
		s.wakeLoop(actions, Full)
	}
}

// queueForFull schedules an incremental replica to move to full fetches in the next full round.
func (s *FetchScheduler[C]) queueForFull(m *ScheduledReplica[C]) {
	if !m.movingToFull {
		m.movingToFull = true
		s.movingToFull = append(s.movingToFull, m)
	}
}

// moveToFull moves a replica from incremental to full fetches.
func (s *FetchScheduler[C]) moveToFull(now time.Time, m *ScheduledReplica[C]) {
	delete(s.incremental, m.id)
	m.inSession, m.canGoIncremental = false, false
	m.activity.switchTo(now, Full)
	s.full = append(s.full, m)
}

// shouldGoIncremental reports whether a replica should move from full to incremental fetches.
func (m *ScheduledReplica[C]) shouldGoIncremental(now time.Time) bool {
	return m.canGoIncremental && m.activity.preferred(now) == Incremental
}

// startLoop requests that a loop be started, unless it is running.
func (s *FetchScheduler[C]) startLoop(actions *FetchActions, kind FetchKind) {
	if w := &s.loops[kind]; !w.running {
		w.running = true
		actions.Start[kind] = true
	}
}

// wakeLoop makes a loop begin its next round immediately, so that it picks up a change to its
// partitions.
func (s *FetchScheduler[C]) wakeLoop(actions *FetchActions, kind FetchKind) {
	if w := &s.loops[kind]; w.running && !actions.Start[kind] {
		w.interrupted = true
		actions.End[kind] = true
	}
	s.startLoop(actions, kind)
}

func removeFirst[T comparable](list []T, item T) []T {
	if i := slices.Index(list, item); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

package replica

import (
	"fmt"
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
//  8. A copy is a replica that is out of sync and has a backlog. While there is one, the in-sync
//     partitions use incremental fetches however active they are, so that their records do not
//     share its responses. Those that have yet to move are listed before it. A full fetch that may
//     include a copy has a MinBytes of 0, and the caller should lower its MaxBytes to suit the link.
//     A partition that joins the full loop does not interrupt such a fetch.
//  9. While many partitions are active, listing them all costs more than the records. The requests
//     then set DeferInSession, and the in-sync partitions use incremental fetches however active
//     they are.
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

	loops               fetchLoops
	lastRequestSequence int64 // sequence number of the latest request
	fullFetchImminent   bool  // the last full response had updates, so the next fetch follows at once and carries the acks

	copying      bool      // the full loop is reserved for copies
	copyInFlight bool      // its current request may include one
	lastCopyAt   time.Time // start of the latest round with a copy

	active                   activePartitionCounter
	incrementalFetchImminent bool // like fullFetchImminent, but only under rule 9

	full        fullFetchSet[C]
	incremental incrementalFetchSet[C]
	acks        ackQueue[C]
}

// A FetchSchedulerConfig holds the settings for all fetches from one leader. All numbers but
// ManyPartitions must be set.
type FetchSchedulerConfig struct {
	Self           partition.BrokerID
	Wait           time.Duration // how long the leader may delay a fetch
	MaxBytes       int32         // size limit of a response
	PartitionBytes int32         // size limit per partition of a response
	Remote         bool          // a request is more than a function call

	// ManyPartitions is the number of active partitions from which all use incremental fetches.
	// Zero means never.
	ManyPartitions int
}

func (s *FetchScheduler[C]) clock(now time.Time) fetchClock {
	return fetchClock{now, s.lastRequestSequence, s.cfg.Remote, s.copying || s.active.hasMany(now)}
}

// A ScheduledReplica is the scheduler's handle for a replica that follows the leader in one leader
// epoch.
type ScheduledReplica[C any] struct {
	replica          C
	id               partition.ID
	activity         partitionActivityTracker
	backlog          backlogTracker
	countedIn        time.Time  // see activePartitionCounter.record
	leaderStart      log.Offset // the leader's log start in the last response
	sequence         int64      // sequence number of the latest request for this replica's records
	canGoIncremental bool       // the replica may use incremental fetches once it is idle
	removed          bool

	// Each of these fields is written only by the set or queue that it refers to.
	movingToFull   bool           // queued in fullFetchSet.incoming
	ackPending     bool           // queued in the ackQueue
	inSession      bool           // in the incrementalFetchSet, and in the leader's fetch session
	sessionRequest FetchPartition // the request that added the partition to the session
}

// fetchesIncrementally reports whether the replica belongs to the incremental loop.
func (m *ScheduledReplica[C]) fetchesIncrementally() bool {
	return !m.removed && m.activity.currentFetchKind() == Incremental
}

// shouldSwitchToIncrementalFetch reports whether a replica should move from full to incremental
// fetches.
func (m *ScheduledReplica[C]) shouldSwitchToIncrementalFetch(now fetchClock) bool {
	return m.canGoIncremental && m.activity.preferredFetchKind(now) == Incremental
}

// NewFetchScheduler returns a scheduler without any partitions.
func NewFetchScheduler[C any](cfg FetchSchedulerConfig) *FetchScheduler[C] {
	return &FetchScheduler[C]{cfg: cfg, incremental: newIncrementalFetchSet[C]()}
}

// Follow adds a replica that starts to follow the leader in a new epoch. It begins with full
// fetches.
func (s *FetchScheduler[C]) Follow(now time.Time, id partition.ID, c C) (*ScheduledReplica[C], FetchActions) {
	m := &ScheduledReplica[C]{replica: c, id: id}
	s.full.add(s.clock(now), m)
	var actions FetchActions
	s.wakeFullLoop(&actions)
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
	s.acks.remove(m)
	kind := m.activity.currentFetchKind()
	if kind == Incremental {
		s.incremental.remove(m)
	} else {
		s.full.remove(m)
	}
	if kind == Full && s.full.len() == 0 || kind == Incremental && s.incremental.len() == 0 {
		s.loops.wake(&actions, kind)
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
	if m.fetchesIncrementally() {
		s.full.queueIncoming(m)
		s.wakeFullLoop(actions)
	}
}

// moveToFullFetch moves a replica from incremental to full fetches.
func (s *FetchScheduler[C]) moveToFullFetch(now time.Time, m *ScheduledReplica[C]) {
	s.incremental.remove(m)
	m.canGoIncremental = false
	s.full.add(s.clock(now), m)
}

// Ack schedules an ack request that reports a replica's flushed offset. Acks that are scheduled
// while one request is in flight are batched into the next. flushedInline means that the replica
// was flushed as part of its append, or while a loop waited for that. A fetch that is about to list
// the replica then carries the ack instead.
func (s *FetchScheduler[C]) Ack(m *ScheduledReplica[C], flushedInline bool) FetchActions {
	var actions FetchActions
	if m.removed || (flushedInline && s.isAboutToList(m)) {
		return actions
	}
	s.acks.add(m)
	s.loops.start(&actions, Ack)
	return actions
}

// isAboutToList reports whether a fetch follows at once that has yet to poll the replica, and will.
func (s *FetchScheduler[C]) isAboutToList(m *ScheduledReplica[C]) bool {
	if m.activity.currentFetchKind() == Full {
		return s.fullFetchImminent
	}
	return s.incrementalFetchImminent && !m.inSession
}

// Count returns the number of replicas that use full and incremental fetches, and how many of the
// latter are in the leader's session.
func (s *FetchScheduler[C]) Count() (full, incremental, inSession int) {
	return s.full.len(), s.incremental.len(), s.incremental.sessionLen()
}

// Check returns an error if one of these invariants is violated. Each replica is in exactly the
// loop that its activity tracker names. An incremental replica is either in the leader's session or
// queued for the next incremental fetch. Every loop that has work is running.
func (s *FetchScheduler[C]) Check() error {
	if err := s.full.check(); err != nil {
		return err
	}
	if err := s.incremental.check(); err != nil {
		return err
	}
	for kind, waiting := range [numFetchKinds]int{s.full.len() + len(s.full.incoming), s.incremental.len(), len(s.acks.pending)} {
		if waiting > 0 && !s.loops[kind].running {
			return fmt.Errorf("replica: %d partitions wait for the %v lane, which rests", waiting, FetchKind(kind))
		}
	}
	return nil
}

package replica

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// A fullFetchSet holds the replicas that a [FetchScheduler] lists in every full fetch.
type fullFetchSet[C any] struct {
	replicas []*ScheduledReplica[C]
	first    int                    // index of the replica that the latest fetch listed first
	incoming []*ScheduledReplica[C] // incremental replicas that move here in the next full round
}

func (s *fullFetchSet[C]) len() int { return len(s.replicas) }

func (s *fullFetchSet[C]) add(now fetchClock, m *ScheduledReplica[C]) {
	m.activity.switchTo(now, Full)
	s.replicas = append(s.replicas, m)
}

func (s *fullFetchSet[C]) remove(m *ScheduledReplica[C]) { s.replicas = removeFirst(s.replicas, m) }

// queueIncoming schedules an incremental replica to move to the set in the next full round.
func (s *fullFetchSet[C]) queueIncoming(m *ScheduledReplica[C]) {
	if !m.movingToFull {
		m.movingToFull = true
		s.incoming = append(s.incoming, m)
	}
}

// drainIncoming empties the queue, and passes each replica to move. A replica may have been moved or
// removed since it was queued.
func (s *fullFetchSet[C]) drainIncoming(move func(*ScheduledReplica[C])) {
	for _, m := range s.incoming {
		m.movingToFull = false
		move(m)
	}
	s.incoming = emptied(s.incoming)
}

// hasIdle reports whether a replica is ready for incremental fetches.
func (s *fullFetchSet[C]) hasIdle(now fetchClock) bool {
	return slices.ContainsFunc(s.replicas, func(m *ScheduledReplica[C]) bool { return m.shouldSwitchToIncrementalFetch(now) })
}

// removeIdle removes the replicas that are ready for incremental fetches, and passes each to move.
func (s *fullFetchSet[C]) removeIdle(now fetchClock, move func(*ScheduledReplica[C])) {
	s.replicas = slices.DeleteFunc(s.replicas, func(m *ScheduledReplica[C]) bool {
		idle := m.shouldSwitchToIncrementalFetch(now)
		if idle {
			move(m)
		}
		return idle
	})
}

// listIn adds all replicas to r. The order is rotated each round, because the last partitions get no
// records if the response reaches its size limit.
func (s *fullFetchSet[C]) listIn(r *FetchRound[C]) {
	if len(s.replicas) == 0 {
		return
	}
	s.first = (s.first + 1) % len(s.replicas)
	r.addReplicas(s.replicas[s.first:])
	r.addReplicas(s.replicas[:s.first])
}

func (s *fullFetchSet[C]) check() error {
	for _, m := range s.replicas {
		if m.removed || m.inSession || m.activity.currentFetchKind() != Full {
			return fmt.Errorf("replica: hot partition %v: %+v", m.id, *m)
		}
	}
	return nil
}

// An incrementalFetchSet holds the replicas that use incremental fetches. It is the follower's view
// of the leader's [FetchSession]: each replica is either in that session or waiting to be listed.
type incrementalFetchSet[C any] struct {
	replicas     map[partition.ID]*ScheduledReplica[C]
	awaiting     []*ScheduledReplica[C] // the replicas that are not in the leader's session
	lastSequence int64                  // sequence number of the latest fetch if it succeeded; 0 starts a new session
}

func newIncrementalFetchSet[C any]() incrementalFetchSet[C] {
	return incrementalFetchSet[C]{replicas: make(map[partition.ID]*ScheduledReplica[C])}
}

func (s *incrementalFetchSet[C]) len() int { return len(s.replicas) }

// sessionLen returns the number of replicas in the leader's session.
func (s *incrementalFetchSet[C]) sessionLen() int { return len(s.replicas) - len(s.awaiting) }

func (s *incrementalFetchSet[C]) add(now fetchClock, m *ScheduledReplica[C]) {
	m.activity.switchTo(now, Incremental)
	s.replicas[m.id] = m
	s.awaiting = append(s.awaiting, m)
}

func (s *incrementalFetchSet[C]) remove(m *ScheduledReplica[C]) {
	m.inSession = false
	delete(s.replicas, m.id)
	s.awaiting = removeFirst(s.awaiting, m)
}

// listIn adds the replicas that are not in the leader's session to r. If the fetch starts a new
// session, that is all of them.
func (s *incrementalFetchSet[C]) listIn(r *FetchRound[C]) {
	if s.lastSequence == 0 || len(s.replicas) == 0 {
		s.resetSession()
	}
	r.addReplicas(s.awaiting)
}

// rotateAwaiting moves the first replica to be listed to the end. The last ones get no records if
// the response reaches its size limit, and a response keeps the order of the request.
func (s *incrementalFetchSet[C]) rotateAwaiting() {
	if len(s.awaiting) > 1 {
		first := s.awaiting[0]
		s.awaiting = append(slices.Delete(s.awaiting, 0, 1), first)
	}
}

func (s *incrementalFetchSet[C]) resetSession() {
	s.lastSequence = 0
	s.awaiting = s.awaiting[:0]
	for _, m := range s.replicas {
		m.inSession = false
		s.awaiting = append(s.awaiting, m)
	}
	slices.SortFunc(s.awaiting, func(a, b *ScheduledReplica[C]) int { return a.id.Compare(b.id) })
}

// clearAwaiting dequeues the replicas that listIn has listed. The caller must then pass each of them
// to enterSession or remove.
func (s *incrementalFetchSet[C]) clearAwaiting() { s.awaiting = emptied(s.awaiting) }

// enterSession records that request adds a replica to the leader's session.
func (s *incrementalFetchSet[C]) enterSession(m *ScheduledReplica[C], request FetchPartition) {
	m.inSession, m.sessionRequest = true, request
}

// leaveSession records that the leader has reported a partition, so that the next fetch lists it
// again. It returns the partition's replica, or nil if that was not in the session.
func (s *incrementalFetchSet[C]) leaveSession(id partition.ID) *ScheduledReplica[C] {
	m := s.replicas[id]
	if m == nil || !m.inSession {
		return nil
	}
	m.inSession = false
	s.awaiting = append(s.awaiting, m)
	return m
}

// beginFetch returns the sequence number of the fetch's predecessor, or 0 for a new session. The
// session's contents are then uncertain until fetchSucceeded is called.
func (s *incrementalFetchSet[C]) beginFetch() int64 {
	predecessor := s.lastSequence
	s.lastSequence = 0
	return predecessor
}

func (s *incrementalFetchSet[C]) fetchSucceeded(sequence int64) { s.lastSequence = sequence }

func (s *incrementalFetchSet[C]) check() error {
	queued := make(map[*ScheduledReplica[C]]bool, len(s.awaiting))
	for _, m := range s.awaiting {
		queued[m] = true
	}
	for id, m := range s.replicas {
		if m.removed || m.id != id || m.activity.currentFetchKind() != Incremental || m.inSession == queued[m] {
			return fmt.Errorf("replica: cold partition %v, to be named %t: %+v", id, queued[m], *m)
		}
	}
	if len(queued) > len(s.replicas) || len(queued) != len(s.awaiting) {
		return fmt.Errorf("replica: %d partitions to be named of %d cold ones", len(s.awaiting), len(s.replicas))
	}
	return nil
}

// An ackQueue holds the replicas whose flushed offset must be sent to the leader, each at most once.
type ackQueue[C any] struct {
	pending []*ScheduledReplica[C]
}

func (q *ackQueue[C]) add(m *ScheduledReplica[C]) {
	if !m.ackPending {
		m.ackPending = true
		q.pending = append(q.pending, m)
	}
}

func (q *ackQueue[C]) remove(m *ScheduledReplica[C]) {
	m.ackPending = false
	q.pending = removeFirst(q.pending, m)
}

// drainInto moves all replicas from the queue to r.
func (q *ackQueue[C]) drainInto(r *FetchRound[C]) {
	r.addReplicas(q.pending)
	for _, m := range q.pending {
		m.ackPending = false
	}
	q.pending = emptied(q.pending)
}

// emptied truncates list for reuse. It zeroes the elements, so that removed replicas do not stay
// reachable.
func emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}

func removeFirst[T comparable](list []T, item T) []T {
	if i := slices.Index(list, item); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

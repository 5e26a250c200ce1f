package handle

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// Stats collects statistics about handlers. The zero value is ready to use: set Config.Stats to its
// address. One Stats may be shared by several calls of [Run], and is safe for concurrent use.
type Stats struct {
	mu       sync.Mutex // guards the fields below; lock order: the monitor before Stats.mu
	runners  map[*runner]struct{}
	counters map[statsKey]*topicCounters
}

// A statsKey identifies the counters for one group and topic.
type statsKey struct{ group, topic string }

// statsKey returns the key under which a partition is counted. All requeue topics count as
// "<group>.again".
func (m *member) statsKey(s *partitionState) statsKey {
	if s.isRequeueTopic {
		return statsKey{m.cfg.Group, topics.RequeueTopic(m.cfg.Group)}
	}
	return statsKey{m.cfg.Group, s.tp.Topic}
}

// TopicStats describes the work of this process's handlers for one group and topic. Handled,
// Retried, Postponed and Dead count individual attempts by their result. Requeued dead letters are
// counted under the topic "<group>.again".
type TopicStats struct {
	Group, Topic string

	Handled   int64 // successful attempts
	Retried   int64 // failed attempts that will be retried
	Postponed int64 // attempts that do not count, because of Later, shutdown or a lost partition
	Dead      int64 // records that became dead letters

	Took    samsa.Durations // histogram of the durations of all handler calls
	Batches BatchSizes      // histogram of the records in the calls of a batch handler

	Running int                 // handlers currently running
	Open    int                 // records that were read but are neither handled nor dead letters
	Oldest  time.Time           // timestamp of the oldest record counted in Open; zero if there is none
	Paused  []samsa.PartitionID // partitions that Run has paused until fewer records are unfinished

	Expired int64 // unfinished records that were lost because they were deleted from their topic before their next attempt

	Scheduled int // records that were read but are not due yet; they do not count as Open
}

// BatchSizes counts calls by their number of records.
type BatchSizes struct {
	Buckets [9]int64 // the calls of each bucket; the last one has no bound
	Sum     int64    // the records of all calls
}

// Bound returns the most records that a call in the given bucket has: 1, 4, 16 and so on.
func (BatchSizes) Bound(bucket int) int { return 1 << (2 * bucket) }

// Topics returns a snapshot of the statistics, sorted by group and topic. The counters remain
// available after Run has returned. A running handler drops them an hour after their topic, or the
// topics of their stopped group, have been deleted.
func (s *Stats) Topics() []TopicStats {
	s.mu.Lock()
	all := make(map[statsKey]*TopicStats)
	for key, c := range s.counters {
		all[key] = c.snapshot(key)
	}
	runners := slices.Collect(maps.Keys(s.runners))
	s.mu.Unlock()
	for _, r := range runners {
		r.inspector.addGauges(all)
	}
	var sorted []TopicStats
	for _, t := range all {
		slices.Sort(t.Paused)
		sorted = append(sorted, *t)
	}
	slices.SortFunc(sorted, func(a, b TopicStats) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
	return sorted
}

// registerRunner adds a runner to s until unregister is called. It does nothing if s is nil.
func (s *Stats) registerRunner(r *runner) (unregister func()) {
	if s == nil {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runners == nil {
		s.runners, s.counters = make(map[*runner]struct{}), make(map[statsKey]*topicCounters)
	}
	s.runners[r] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.runners, r)
	}
}

// countersFor returns the counters for a key, creating them if necessary. It returns nil if s is
// nil.
func (s *Stats) countersFor(key statsKey, client *samsa.Client) *topicCounters {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counters[key]
	if c == nil {
		c = new(topicCounters)
		s.counters[key] = c
	}
	c.cluster, c.dropAt = unexported.Router(client).View.Cluster(), time.Time{}
	return c
}

// An attemptOutcome is the category under which an attempt or an expired record is counted.
type attemptOutcome int

const (
	outcomeHandled attemptOutcome = iota
	outcomeRetried
	outcomePostponed
	outcomeDeadLettered
	outcomeExpired
	numOutcomes
)

// topicCounters counts the attempts for one group and topic. The methods that count do
// nothing on a nil receiver.
type topicCounters struct {
	// Stats.mu guards these two. See Stats.prune.
	cluster partition.UUID
	dropAt  time.Time

	mu              sync.Mutex // guards the fields below
	countsByOutcome [numOutcomes]int64
	durations       samsa.Durations
	batches         BatchSizes
}

func (c *topicCounters) add(o attemptOutcome) { c.addN(o, 1) }

func (c *topicCounters) addN(o attemptOutcome, n int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.countsByOutcome[o] += int64(n)
}

func (c *topicCounters) addBatch(records int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	bucket := 0
	for bucket < len(c.batches.Buckets)-1 && records > c.batches.Bound(bucket) {
		bucket++
	}
	c.batches.Buckets[bucket]++
	c.batches.Sum += int64(records)
}

// startTimer returns a function that records the time elapsed since this call.
func (c *topicCounters) startTimer() func() {
	if c == nil {
		return func() {}
	}
	begin := time.Now()
	return func() {
		took := time.Since(begin)
		bucket := 0
		for took > c.durations.Bound(bucket) {
			bucket++
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.durations.Buckets[bucket]++
		c.durations.Sum += took
	}
}

func (c *topicCounters) snapshot(key statsKey) *TopicStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &TopicStats{
		Group: key.group, Topic: key.topic, Handled: c.countsByOutcome[outcomeHandled], Retried: c.countsByOutcome[outcomeRetried],
		Postponed: c.countsByOutcome[outcomePostponed], Dead: c.countsByOutcome[outcomeDeadLettered], Took: c.durations,
		Expired: c.countsByOutcome[outcomeExpired], Batches: c.batches,
	}
}

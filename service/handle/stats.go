package handle

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

// Stats shows what handlers do. The zero value is ready for use: set Config.Stats to its address, for
// one call of [Run] or for several.
type Stats struct {
	mu      sync.Mutex // guards all below; a runner's mu may be held when it is locked, and never the other way round
	runners map[*runner]struct{}
	counts  map[source]*count
}

// A source is a topic that a group handles.
type source struct{ group, topic string }

// source returns the name under which a partition is counted.
func (r *runner) source(s *share) source {
	if s.requeue {
		return source{r.cfg.Group, r.cfg.Group + againTopic}
	}
	return source{r.cfg.Group, s.place.Topic}
}

// TopicStats counts what the handlers of this program have done for a group and a topic. The results
// are those of single attempts. Records that were sent back are in the topic with ".again".
type TopicStats struct {
	Group, Topic string

	Handled   int64 // successful attempts
	Retried   int64 // failed attempts after which the record comes again
	Postponed int64 // attempts that do not count, because of Later, or because Run stops or has lost the partition
	Dead      int64 // records that have become dead letters

	Took samsa.Durations // of all attempts

	Running int                 // handlers that run now
	Open    int                 // records that were read, and are neither handled nor dead letters
	Oldest  time.Time           // when the oldest open record was sent; zero: none is open
	Paused  []samsa.PartitionID // of which Run reads no more until fewer records are open

	Expired int64 // open records that were lost, because they were deleted from their topic before their next attempt
}

// Topics returns the counts by group and topic, in the order of their names. Results stay when Run has
// returned.
func (s *Stats) Topics() []TopicStats {
	s.mu.Lock()
	all := make(map[source]*TopicStats)
	for from, c := range s.counts {
		all[from] = c.stats(from)
	}
	runners := slices.Collect(maps.Keys(s.runners))
	s.mu.Unlock()
	for _, r := range runners {
		r.addTo(all)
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

// join adds a runner until the result is called. A nil Stats does nothing.
func (s *Stats) join(r *runner) (leave func()) {
	if s == nil {
		return func() {}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runners == nil {
		s.runners, s.counts = make(map[*runner]struct{}), make(map[source]*count)
	}
	s.runners[r] = struct{}{}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.runners, r)
	}
}

// of returns the count of a topic. It is nil if s is nil.
func (s *Stats) of(from source) *count {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counts[from]
	if c == nil {
		c = new(count)
		s.counts[from] = c
	}
	return c
}

// An outcome is what has become of an attempt.
type outcome int

const (
	wasHandled outcome = iota
	wasRetried
	wasPostponed
	wasBuried
	wasExpired
	outcomes
)

// A count has the attempts at the records of a topic. All methods work on nil, and then do nothing.
type count struct {
	mu      sync.Mutex // guards all below
	results [outcomes]int64
	took    samsa.Durations
}

func (c *count) add(o outcome) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results[o]++
}

// timed returns a function that adds the time since this call.
func (c *count) timed() func() {
	if c == nil {
		return func() {}
	}
	begin := time.Now()
	return func() {
		took := time.Since(begin)
		bucket := 0
		for took > c.took.Bound(bucket) {
			bucket++
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.took.Buckets[bucket]++
		c.took.Sum += took
	}
}

func (c *count) stats(from source) *TopicStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &TopicStats{
		Group: from.group, Topic: from.topic, Handled: c.results[wasHandled], Retried: c.results[wasRetried], Postponed: c.results[wasPostponed], Dead: c.results[wasBuried], Took: c.took,
		Expired: c.results[wasExpired],
	}
}

// addTo adds what the runner has at this moment.
func (r *runner) addTo(all map[source]*TopicStats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.shares {
		t := all[r.source(s)]
		if t == nil { // the runner has got the topic this very moment
			continue
		}
		t.Running += s.window.Running()
		open, oldest := s.window.Open()
		t.Open += open
		if open > 0 && (t.Oldest.IsZero() || oldest.Before(t.Oldest)) {
			t.Oldest = oldest
		}
		if s.paused {
			t.Paused = append(t.Paused, s.place.Partition)
		}
	}
}

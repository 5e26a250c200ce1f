package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/partition/topics"
)

// baselineTimeout limits how long the creation of a consumer waits for current metadata and offsets.
const baselineTimeout = time.Second

// A baseline holds the partitions that existed when a consumer with StartLatest was created, and their
// ends. The consumer reads all other partitions from their first record.
type baseline struct {
	createdAt time.Time                   // rounded up to the next millisecond, the resolution of timestamps
	ends      map[partition.ID]log.Offset // lacks the partitions whose leader did not respond in time
	late      bool                        // current metadata did not arrive in time

	counts atomic.Pointer[map[partition.UUID]int] // partitions by topic; nil until they are known
	hidden delta.HiddenTopics                     // set before counts
	seen   log.Offset                             // the view's offset; set before counts
}

func (b *baseline) store(r *Router, counts map[partition.UUID]int) {
	b.hidden = r.visibility().hidden
	b.seen, _ = r.View.Changed()
	b.counts.Store(&counts)
}

// CreatedLater reports whether a partition is known to be younger than the consumer.
func (b *baseline) CreatedLater(id partition.ID) bool {
	counts := b.counts.Load()
	return counts != nil && int(id.Partition) >= (*counts)[id.Topic] && !b.hidden.Contains(id.Topic)
}

// EndAtCreation implements [consume.Baseline].
func (b *baseline) EndAtCreation(id partition.ID) (end log.Offset, known bool) {
	end, known = b.ends[id]
	return end, known || b.CreatedLater(id)
}

// CreationTime implements [consume.Baseline].
func (b *baseline) CreationTime() int64 { return b.createdAt.UnixMilli() }

// seenForJoin returns the metadata offset at which a new group begins, given the one that the consumer
// saw at its creation. If that was outdated, the group would take old topics for new, and replay them.
func (b *baseline) seenForJoin(r *Router, atCreation log.Offset) log.Offset {
	switch {
	case !b.late:
		return atCreation
	case b.counts.Load() != nil:
		return b.seen
	}
	current, _ := r.View.Changed()
	return current
}

// A consumerRouter is the Router of one consumer without patterns.
type consumerRouter struct {
	*Router
	member *memberOrigin
}

// newBaseline returns the baseline of a new consumer. It stays unknown unless cfg.Start is Latest.
func (r *Router) newBaseline(cfg consume.Config) *baseline {
	b := &baseline{createdAt: time.Now().Truncate(time.Millisecond).Add(time.Millisecond)}
	if cfg.Start != consume.Latest {
		return b
	}
	entries := slices.Clone(cfg.Topics)
	for _, p := range cfg.Partitions {
		entries = append(entries, p.Topic)
	}
	ctx, cancel := context.WithTimeout(r.ctx, baselineTimeout)
	defer cancel()
	if r.storePartitionCounts(ctx, b, entries) {
		ids := r.subscribedPartitions(cfg, *b.counts.Load())
		b.ends = r.readableEnds(ctx, ids, cfg.Uncommitted)
		if len(b.ends) < len(ids) || len(b.hidden) > 0 {
			// Some partitions start by time, so the caller's next record must not precede createdAt.
			sleep.For(ctx, time.Until(b.createdAt))
		}
		return b
	}
	b.late = true
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() == nil {
		r.goroutines.Go(func() { r.storePartitionCounts(r.ctx, b, entries) })
	}
	return b
}

// storePartitionCounts gives b the existing partitions, and returns false if ctx ends first.
//
// A topic that the view lacks may be old, for example on a broker that has just been opened or awaits
// its recovery, and the consumer must not replay it. So unless the view has all the consumer's topics,
// storePartitionCounts waits for current metadata.
func (r *Router) storePartitionCounts(ctx context.Context, b *baseline, entries []string) bool {
	if r.AwaitRestored(ctx) != nil {
		return false
	}
	counts, complete := r.countPartitions(entries)
	if !complete || !r.View.InTouch() {
		if r.Sync(ctx) != nil {
			return false
		}
		counts, _ = r.countPartitions(entries)
	}
	b.store(r, counts)
	return true
}

// subscribedPartitions returns those of the counted partitions that a consumer may be going to read.
func (r *Router) subscribedPartitions(cfg consume.Config, counts map[partition.UUID]int) (ids []partition.ID) {
	if len(cfg.Partitions) > 0 {
		for _, p := range cfg.Partitions {
			if t, ok := r.View.Topic(p.Topic); ok && int(p.Partition) < counts[t.ID] {
				ids = append(ids, partition.ID{Topic: t.ID, Partition: p.Partition})
			}
		}
		return ids
	}
	for id, count := range counts {
		t, _ := r.View.TopicByID(id)
		if topics.IsInternal(t.Config.Name) && !slices.Contains(cfg.Topics, t.Config.Name) {
			continue
		}
		for p := range partition.PartitionID(count) {
			ids = append(ids, partition.ID{Topic: id, Partition: p})
		}
	}
	return ids
}

// readableEnds returns the ends of the partitions whose leaders respond before ctx ends. Each leader
// has its own requests in flight, so that one that is down does not hold up the others. It does not wait for an election.
func (r *Router) readableEnds(ctx context.Context, ids []partition.ID, uncommitted bool) map[partition.ID]log.Offset {
	byLeader := make(map[partition.BrokerID][]partition.ID)
	for _, id := range ids {
		if st, ok := r.View.State(id); ok && st.Leader != partition.NoBroker && r.RestoreMark(id.Topic) == "" {
			byLeader[st.Leader] = append(byLeader[st.Leader], id)
		}
	}
	ends := make(map[partition.ID]log.Offset, len(ids))
	var endsMu sync.Mutex
	var leaders sync.WaitGroup
	for _, led := range byLeader {
		leaders.Go(func() {
			parallel.ForEach(len(led), parallel.MaxRequests, func(i int) {
				if end, ok := r.readableEnd(ctx, led[i], uncommitted); ok {
					endsMu.Lock()
					defer endsMu.Unlock()
					ends[led[i]] = end
				}
			})
		})
	}
	leaders.Wait()
	return ends
}

// readableEnd returns the offset up to which a consumer can read a partition now. It leaves a failure,
// such as a denial, for the consumer's first read to report.
func (r *Router) readableEnd(ctx context.Context, id partition.ID, uncommitted bool) (end log.Offset, ok bool) {
	t, exists := r.View.TopicByID(id.Topic)
	if !exists || ctx.Err() != nil {
		return 0, false
	}
	found, info, err := r.LeaderInfo(ctx, t.Config.Name, id.Partition)
	if err != nil || found != id {
		return 0, false
	}
	if uncommitted {
		return info.HighWatermark, true
	}
	return info.Stable(), true
}

// countPartitions returns the partition counts of the topics that the names and patterns match in
// the view, and whether no newer metadata could add a topic.
func (r *Router) countPartitions(entries []string) (counts map[partition.UUID]int, complete bool) {
	counts, complete = make(map[partition.UUID]int), true
	var patterns []string
	for _, entry := range entries {
		if t, ok := r.View.Topic(entry); ok {
			counts[t.ID] = len(t.Partitions)
		} else if complete = false; topics.IsPattern(entry) {
			patterns = append(patterns, entry)
		}
	}
	if len(patterns) > 0 {
		for _, t := range r.View.Topics() {
			if topics.MatchAny(patterns, t.Config.Name) {
				counts[t.ID] = len(t.Partitions)
			}
		}
	}
	return counts, complete
}

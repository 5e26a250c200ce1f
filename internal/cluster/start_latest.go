package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/delta"
	"github.com/samsalog/samsa/internal/optional"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/partition"
)

// baselineTimeout limits how long the creation of a consumer waits for current metadata.
const baselineTimeout = time.Second

// A baseline holds the partitions that existed when a consumer with StartLatest was created. The
// consumer reads all other partitions from their first record.
type baseline struct {
	counts atomic.Pointer[map[partition.UUID]int] // partitions by topic; nil until they are known
	hidden delta.HiddenTopics                     // set before counts
}

func (b *baseline) store(r *Router, counts map[partition.UUID]int) {
	b.hidden = r.visibility().hidden
	b.counts.Store(&counts)
}

// CreatedLater reports whether a partition is known to be younger than the consumer.
func (b *baseline) CreatedLater(id partition.ID) bool {
	counts := b.counts.Load()
	return counts != nil && int(id.Partition) >= (*counts)[id.Topic] && !b.hidden.Contains(id.Topic)
}

// A baselineRouter is the Router of one consumer without patterns.
type baselineRouter struct {
	*Router
	*baseline
	member *memberOrigin
}

var _ optional.PartitionAges = baselineRouter{}

// newBaseline returns the baseline of a new consumer. It stays unknown unless cfg.Start is Latest.
//
// A topic that the view lacks may be old, for example on a broker that has just been opened, and the
// consumer must not replay it. So unless the view has all the consumer's topics, newBaseline waits
// for current metadata. If that takes long, it completes the baseline in the background.
func (r *Router) newBaseline(cfg consume.Config) *baseline {
	b := new(baseline)
	if cfg.Start != consume.Latest {
		return b
	}
	entries := slices.Clone(cfg.Topics)
	for _, p := range cfg.Partitions {
		entries = append(entries, p.Topic)
	}
	if counts, complete := r.countPartitions(entries); complete && r.View.InTouch() {
		b.store(r, counts)
		return b
	}
	syncAndStore := func(ctx context.Context) bool {
		if r.Sync(ctx) != nil {
			return false
		}
		counts, _ := r.countPartitions(entries)
		b.store(r, counts)
		return true
	}
	ctx, cancel := context.WithTimeout(r.ctx, baselineTimeout)
	defer cancel()
	if syncAndStore(ctx) {
		return b
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() == nil {
		r.goroutines.Go(func() { syncAndStore(r.ctx) })
	}
	return b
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

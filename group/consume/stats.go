package consume

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/samsalog/samsa/internal/base/metrics"
)

// Stats holds the cumulative statistics of consumers. Consumers without a group are counted under
// the empty group name. Beyond 200 groups or topics, the rest are counted under _other.
type Stats struct {
	Topics []TopicStats // sorted by group, then topic
	Groups []GroupStats // sorted by group
}

// TopicStats counts the data that a group's consumers have read from one topic.
type TopicStats struct {
	Group, Topic string
	Records      int64 // records delivered, including redeliveries
	Bytes        int64 // size of the fully read batches, before decompression
}

// GroupStats counts the rebalances and commit failures of a group's consumers.
type GroupStats struct {
	Group        string
	Rebalances   int64 // times that partitions were assigned, revoked or lost
	CommitErrors int64 // commits that failed after all retries, excluding canceled ones
}

// Counts accumulates consumer statistics. Several consumers may share one Counts. The zero value is
// ready to use.
type Counts struct {
	topics metrics.Table[groupTopic, topicCounts]
	groups metrics.Table[string, groupCounts]
}

type groupTopic struct{ group, topic string }

type (
	topicCounts struct{ records, bytes atomic.Int64 }
	groupCounts struct{ rebalances, commitErrors atomic.Int64 }
)

// Prune drops the counters of the obsolete groups and topics.
func (c *Counts) Prune(obsoleteGroup, obsoleteTopic func(name string) bool) {
	metrics.Prune(&c.groups, obsoleteGroup)
	metrics.Prune(&c.topics, func(k groupTopic) bool { return obsoleteGroup(k.group) || obsoleteTopic(k.topic) })
}

// Total sums the given counts. It returns nil if no consumer has had a partition yet.
func Total(all ...*Counts) *Stats {
	topics, groups := make(map[groupTopic]TopicStats), make(map[string]GroupStats)
	for _, c := range all {
		for key, n := range c.topics.All() {
			t := topics[key]
			topics[key] = TopicStats{key.group, key.topic, t.Records + n.records.Load(), t.Bytes + n.bytes.Load()}
		}
		for name, n := range c.groups.All() {
			g := groups[name]
			groups[name] = GroupStats{name, g.Rebalances + n.rebalances.Load(), g.CommitErrors + n.commitErrors.Load()}
		}
	}
	if len(topics)+len(groups) == 0 {
		return nil
	}
	return &Stats{
		Topics: slices.SortedFunc(maps.Values(topics), func(a, b TopicStats) int {
			return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
		}),
		Groups: slices.SortedFunc(maps.Values(groups), func(a, b GroupStats) int { return cmp.Compare(a.Group, b.Group) }),
	}
}

// flushPartitionStats adds the given bytes, and the records of p delivered since the last call, to
// the statistics. Updating them per record would be too slow, because consumers share the counters.
// The caller must hold mu.
func (c *Consumer) flushPartitionStats(p *partitionState, bytes int) {
	if p.recordsNotYetInStats == 0 && bytes == 0 {
		return
	}
	t := c.cfg.Counts.topics.At(groupTopic{c.cfg.Group, p.name.Topic}, groupTopic{metrics.Other, metrics.Other})
	t.records.Add(p.recordsNotYetInStats)
	t.bytes.Add(int64(bytes))
	p.recordsNotYetInStats = 0
}

// countRebalance counts a change of the consumer's partitions.
func (c *Consumer) countRebalance() {
	c.cfg.Counts.groups.At(c.cfg.Group, metrics.Other).rebalances.Add(1)
}

// countCommitError counts a commit that failed with err, unless err is nil or a cancellation.
func (c *Consumer) countCommitError(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		c.cfg.Counts.groups.At(c.cfg.Group, metrics.Other).commitErrors.Add(1)
	}
}

package consume

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/samsalog/samsa/internal/metrics"
)

// Stats is what consumers have done since they were made. Consumers without a group count as the
// group without a name. After 200 groups or topics, all others count as _other.
type Stats struct {
	Topics []TopicStats // by group and topic, in alphabetical order
	Groups []GroupStats // in alphabetical order
}

// TopicStats is what the consumers of a group have read of one topic.
type TopicStats struct {
	Group, Topic string
	Records      int64 // handed to the caller; a record that comes again counts again
	Bytes        int64 // of the batches that were read to their end, before they were expanded
}

// GroupStats is how the consumers of a group got on with it.
type GroupStats struct {
	Group        string
	Rebalances   int64 // changes of a consumer's partitions: assigned, revoked or lost
	CommitErrors int64 // commits that have failed for good, and that no caller has cancelled
}

// Counts adds up what consumers do. Several consumers may share it. The zero value is empty.
type Counts struct {
	topics metrics.Table[names, topicCounts]
	groups metrics.Table[string, groupCounts]
}

type names struct{ group, topic string }

type (
	topicCounts struct{ records, bytes atomic.Int64 }
	groupCounts struct{ rebalances, commitErrors atomic.Int64 }
)

// Total adds up counts. It returns nil if no consumer has had a partition yet.
func Total(all ...*Counts) *Stats {
	topics, groups := make(map[names]TopicStats), make(map[string]GroupStats)
	for _, c := range all {
		for of, n := range c.topics.All() {
			t := topics[of]
			topics[of] = TopicStats{of.group, of.topic, t.Records + n.records.Load(), t.Bytes + n.bytes.Load()}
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

// Counts returns the counts that c adds to.
func (c *Consumer) Counts() *Counts { return c.cfg.Counts }

// count adds the records of p that were handed out since the last call. To add each record at once
// would cost too much, because consumers share the counts. The caller holds the consumer's mu.
func (c *Consumer) count(p *part, bytes int) {
	if p.handed == 0 && bytes == 0 {
		return
	}
	t := c.cfg.Counts.topics.At(names{c.cfg.Group, p.place.Topic}, names{metrics.Other, metrics.Other})
	t.records.Add(p.handed)
	t.bytes.Add(int64(bytes))
	p.handed = 0
}

// countChange counts a change of the consumer's partitions.
func (c *Consumer) countChange() {
	c.cfg.Counts.groups.At(c.cfg.Group, metrics.Other).rebalances.Add(1)
}

// countCommit counts a commit that has ended with err.
func (c *Consumer) countCommit(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		c.cfg.Counts.groups.At(c.cfg.Group, metrics.Other).commitErrors.Add(1)
	}
}

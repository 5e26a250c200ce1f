// Package recordcount turns the offsets of a health report into numbers of records, for the command and
// the web page.
//
// Markers and aborted records take offsets too, and no broker keeps count of them. In a partition that
// has had transactions, this package therefore reads a small range, and reports a large one as an upper
// bound. The records of an open transaction count until it aborts.
package recordcount

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/health"
)

// These limit the estimated size of the ranges that a Counter reads and remembers.
const (
	maxRangeBytes  = 2 << 20
	maxTotalBytes  = 16 << 20
	minOffsetBytes = 16 // however well the records are compressed
)

// A Count is a number of records.
type Count struct {
	N     int64 // -1 if unknown
	Bound bool  // there may be fewer
}

// Plus returns the sum of two counts.
func (c Count) Plus(other Count) Count {
	if c.N < 0 || other.N < 0 {
		return Count{N: -1}
	}
	return Count{c.N + other.N, c.Bound || other.Bound}
}

// A Counter counts records as of one report. Once its budget is spent it returns bounds, so request the
// most important counts first. It is not safe for concurrent use.
type Counter struct {
	router   *cluster.Router
	topics   map[string]*health.Topic
	reported map[samsa.BrokerID]bool // the brokers that have said which partitions have transactions
	budget   int64                   // in bytes

	tails, previous map[partition.ID]*tail
}

// New returns a Counter for a report. It does not read again what previous, which may be nil, has read.
func New(client *samsa.Client, r health.Report, previous *Counter) *Counter {
	c := &Counter{
		router: unexported.Router(client), budget: maxTotalBytes,
		topics: make(map[string]*health.Topic), reported: make(map[samsa.BrokerID]bool), tails: make(map[partition.ID]*tail),
	}
	for i := range r.Topics {
		c.topics[r.Topics[i].Config.Name] = &r.Topics[i]
	}
	for _, b := range r.Brokers {
		c.reported[b.ID] = b.Status != nil
	}
	if previous != nil {
		c.previous = previous.tails
	}
	return c
}

// A plannedCount has been charged to the budget, and reads its records when it is called. Those of
// different partitions may run concurrently.
type plannedCount func(context.Context) Count

func fixed(n Count) plannedCount { return func(context.Context) Count { return n } }

func runAll(ctx context.Context, plans []plannedCount) []Count {
	counts := make([]Count, len(plans))
	parallel.ForEach(len(plans), parallel.MaxRequests, func(i int) { counts[i] = plans[i](ctx) })
	return counts
}

// Topic returns the number of records that a topic retains.
func (c *Counter) Topic(ctx context.Context, t health.Topic) Count {
	return c.Topics(ctx, []health.Topic{t})[0]
}

// Topics is [Counter.Topic] for several distinct topics.
func (c *Counter) Topics(ctx context.Context, topics []health.Topic) []Count {
	totals := make([]Count, len(topics))
	var plans []plannedCount
	var owners []int // the index of each plan's topic
	for i, t := range topics {
		if t.Records <= 0 || t.Config.Compact { // compaction removes records at any time
			totals[i] = Count{t.Records, t.Records > 0}
			continue
		}
		for _, p := range t.Partitions {
			tp := samsa.TopicPartition{Topic: t.Config.Name, Partition: p.ID}
			plans = append(plans, c.planRange(tp, p.Start, p.HighWatermark, p.Gap))
			owners = append(owners, i)
		}
	}
	for i, n := range runAll(ctx, plans) {
		totals[owners[i]] = totals[owners[i]].Plus(n)
	}
	return totals
}

// Lag is [window.Lag] without markers and aborted records.
func (c *Counter) Lag(ctx context.Context, p samsa.GroupPartition) Count {
	return c.planLag(p)(ctx)
}

// Lags is [Counter.Lag] for several distinct partitions.
func (c *Counter) Lags(ctx context.Context, partitions []samsa.GroupPartition) []Count {
	var plans []plannedCount
	for _, p := range partitions {
		plans = append(plans, c.planLag(p))
	}
	return runAll(ctx, plans)
}

func (c *Counter) planLag(p samsa.GroupPartition) plannedCount {
	if p.End < 0 {
		return fixed(Count{N: -1})
	}
	_, lag := window.Lag(p)
	if p.Lag <= 1 { // a lag begins with a record
		return fixed(Count{N: int64(lag)})
	}
	from, offsets := window.Unread(p)
	countUnread := c.planRange(p.TopicPartition, from, p.End, p.End-from-offsets)
	return func(ctx context.Context) Count {
		unread := countUnread(ctx)
		if t := c.topics[p.Topic]; t != nil && t.Config.Compact && unread.N > 1 {
			unread.Bound = true
		}
		return Count{max(int64(lag-offsets), 0) + min(unread.N, int64(lag)), unread.Bound}
	}
}

// Group returns the lag of a group, in total and by topic.
func (c *Counter) Group(ctx context.Context, g health.Group) (total Count, byTopic map[string]Count) {
	total, byTopic = Count{N: int64(g.Lag)}, make(map[string]Count)
	for _, l := range g.Lags {
		byTopic[l.Topic] = Count{N: int64(l.Records)}
		if l.Incomplete {
			byTopic[l.Topic] = Count{N: -1}
		}
	}
	// The report also counts overdue scheduled records, so its sums are corrected and not replaced.
	for i, lag := range c.Lags(ctx, g.Partitions) {
		p := g.Partitions[i]
		_, reported := window.Lag(p)
		total = total.Plus(lag).minus(reported)
		byTopic[p.Topic] = byTopic[p.Topic].Plus(lag).minus(reported)
	}
	return total, byTopic
}

func (c Count) minus(n samsa.Offset) Count {
	if c.N >= 0 {
		c.N -= int64(n)
	}
	return c
}

// Range returns the number of records in the offsets [from, to), of which gap are known to be unused.
func (c *Counter) Range(ctx context.Context, tp samsa.TopicPartition, from, to, gap samsa.Offset) Count {
	return c.planRange(tp, from, to, gap)(ctx)
}

func (c *Counter) planRange(tp samsa.TopicPartition, from, to, gap samsa.Offset) plannedCount {
	offsets := int64(max(to-from-gap, 0))
	bound := Count{offsets, offsets > 0}
	t := c.topics[tp.Topic]
	if offsets == 0 || t == nil || int(tp.Partition) >= len(t.Partitions) {
		return fixed(bound)
	}
	p := t.Partitions[tp.Partition]
	if !p.Transactional && c.reported[p.Leader] {
		return fixed(Count{N: offsets})
	}
	current, exists := c.router.View.Topic(tp.Topic)
	if !exists || p.Bytes < 0 || from < p.Start || to > p.HighWatermark {
		return fixed(bound)
	}
	id := partition.ID{Topic: current.ID, Partition: p.ID}
	known := c.tails[id]
	if known == nil {
		known = newTail(tp, p, c.previous[id])
	}
	size := (offsets + int64(p.HighWatermark-to)) * max(p.Bytes/int64(max(p.HighWatermark-p.Start-p.Gap, 1)), minOffsetBytes)
	cost := max(size-known.charged, 0)
	if size > maxRangeBytes || cost > c.budget {
		return fixed(bound)
	}
	c.budget -= cost
	known.charged += cost
	c.tails[id] = known
	return func(ctx context.Context) Count {
		n, err := known.count(ctx, c.router, from, to)
		if err != nil { // for example, the client may not read the topic
			return bound
		}
		return Count{N: n}
	}
}

package samsatest_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest/internal/history"
)

// pollOffsets repeatedly queries high watermarks and committed offsets, as an operator would, until
// the readers are stopped.
func (c *chaosRun) pollOffsets() {
	rng := rand.New(rand.NewPCG(c.seed, 300))
	for !isDone(c.readersStopped) {
		c.queryHighWatermark(rng.Int())
		c.queryCommittedOffsets()
		time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
	}
}

// beginOffsetQueries records the start of a query for each of the partitions.
func (c *chaosRun) beginOffsetQueries(ps []*samsa.Partition) []*history.OffsetQuery {
	all := make([]*history.OffsetQuery, len(ps))
	c.recorder.addEvent(func(h *history.History) error {
		for i, p := range ps {
			all[i] = h.BeginOffsetQuery(historyLog(topic, p.ID()))
		}
		return nil
	})
	return all
}

func (c *chaosRun) queryHighWatermark(random int) {
	all := unexported.KnownPartitions(c.cluster.Client(), topic)
	p := all[random%len(all)]
	queries := c.beginOffsetQueries([]*samsa.Partition{p})
	ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
	defer cancel()
	if info, err := p.Info(ctx); err == nil {
		c.checkHighWatermark(queries[0], info)
	}
}

func (c *chaosRun) checkHighWatermark(query *history.OffsetQuery, info samsa.PartitionInfo) {
	if info.HighWatermark < 0 {
		return // the high watermark is unknown
	}
	c.recorder.addEvent(func(*history.History) error { return query.CheckHighWatermark(info.Epoch, info.HighWatermark) })
	if info.HighWatermark > info.End {
		c.errorf("partition %d has the high watermark %d, and ends at %d", info.ID, info.HighWatermark, info.End)
	}
}

func (c *chaosRun) queryCommittedOffsets() {
	all := unexported.KnownPartitions(c.cluster.Client(), topic)
	queries := c.beginOffsetQueries(all)
	ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
	defer cancel()
	info, err := c.cluster.Client().Group(c.groupName()).Info(ctx)
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
		return
	}
	committed := make(map[samsa.PartitionID]samsa.Offset)
	for _, p := range info.Partitions {
		committed[p.Partition] = p.Committed
	}
	for i, p := range all {
		c.recorder.addEvent(func(*history.History) error {
			return queries[i].CheckCommittedOffset(c.groupName(), committed[p.ID()])
		})
	}
}

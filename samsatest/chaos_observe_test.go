package samsatest_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest/internal/history"
)

// observe repeatedly queries high watermarks and committed offsets, as an operator would, until the
// readers are stopped.
func (c *chaos) observe() {
	rng := rand.New(rand.NewPCG(c.seed, 300))
	for !isDone(c.readersStopped) {
		c.observePartition(rng.Int())
		c.observeGroup()
		time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
	}
}

// beginQueries records the start of a query for each of the partitions.
func (c *chaos) beginQueries(ps []*samsa.Partition) []*history.Query {
	all := make([]*history.Query, len(ps))
	c.recorder.update(func(h *history.History) error {
		for i, p := range ps {
			all[i] = h.BeginQuery(historyLog(topic, p.ID()))
		}
		return nil
	})
	return all
}

func (c *chaos) observePartition(random int) {
	all := c.cluster.Client().Topic(topic).Partitions()
	p := all[random%len(all)]
	queries := c.beginQueries([]*samsa.Partition{p})
	ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
	defer cancel()
	if info, err := p.Info(ctx); err == nil {
		c.checkHighWatermark(queries[0], info)
	}
}

func (c *chaos) checkHighWatermark(query *history.Query, info samsa.PartitionInfo) {
	if info.HighWatermark < 0 {
		return // the high watermark is unknown
	}
	c.recorder.update(func(*history.History) error { return query.HighWatermark(info.Epoch, info.HighWatermark) })
	if info.HighWatermark > info.End {
		c.errorf("partition %d has the high watermark %d, and ends at %d", info.ID, info.HighWatermark, info.End)
	}
}

func (c *chaos) observeGroup() {
	all := c.cluster.Client().Topic(topic).Partitions()
	queries := c.beginQueries(all)
	ctx, cancel := context.WithTimeout(c.ctx, 5*time.Second)
	defer cancel()
	info, err := c.cluster.Client().Group(liveGroup).Info(ctx)
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
		return
	}
	committed := make(map[samsa.PartitionID]samsa.Offset)
	for _, p := range info.Partitions {
		committed[p.Partition] = p.Committed
	}
	for i, p := range all {
		c.recorder.update(func(*history.History) error { return queries[i].Committed(liveGroup, committed[p.ID()]) })
	}
}

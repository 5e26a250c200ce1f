package main

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cli"
)

const startPositionUsage = "`place`: start (earliest), end (latest), a time such as 2026-01-31T08:00:00Z, or how long ago, such as 1h30m or 7d"

func offsetNeedsPartitionError(flag string, offset samsa.Offset) error {
	return cli.UsageError(fmt.Sprintf("%s: %d may be an offset, and each partition has its own; name one partition, such as orders/3, or use start, end or a time", flag, offset))
}

// A resolvedPosition is an offset, with the log start offset, the stable offset and the high watermark
// of its partition.
type resolvedPosition struct{ offset, start, stable, end samsa.Offset }

// resolvePosition converts pos to an offset in p, which may be out of range if it was given as one. The
// end is the stable offset. It waits for a leader.
func resolvePosition(ctx context.Context, pos cli.Position, p namedPartition) (resolvedPosition, error) {
	offset := pos.Offset
	if !pos.Time.IsZero() {
		var err error
		if offset, err = p.OffsetAt(ctx, pos.Time); err != nil {
			return resolvedPosition{}, err
		}
	}
	info, err := p.Info(ctx)
	for err == nil && info.HighWatermark < 0 {
		if len(info.Damage) > 0 { // Bounds fails at once if no other replica can lead
			if _, _, err := p.Bounds(ctx); err != nil {
				return resolvedPosition{}, err
			}
		}
		select {
		case <-time.After(100 * time.Millisecond):
			info, err = p.Info(ctx)
		case <-ctx.Done():
			err = fmt.Errorf("%s has no leader: %w", p, ctx.Err())
		}
	}
	switch {
	case pos.IsEnd:
		offset = info.Stable
	case pos == cli.Position{}:
		offset = info.Start
	}
	return resolvedPosition{offset, info.Start, info.Stable, info.HighWatermark}, err
}

// resolveAll resolves a position in each partition. Each has its own timeout.
func (c *invocation) resolveAll(pos cli.Position, partitions []namedPartition) ([]resolvedPosition, error) {
	defer c.resetTimeout()
	return parallel.Map(c.interruptCtx, partitions, func(ctx context.Context, p namedPartition) (resolvedPosition, error) {
		ctx, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		return resolvePosition(ctx, pos, p)
	})
}

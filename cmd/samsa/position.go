package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cli"
)

const startPositionUsage = "`place`: start (earliest), end (latest), a time such as 2026-01-31T08:00:00Z, or how long ago, such as 1h30m or 7d"

// A position is a place in a partition. The zero value is its start.
type position struct {
	isEnd    bool
	time     time.Time // zero unless the position is a time
	isOffset bool
	offset   samsa.Offset
}

// parsePosition parses "start", "end", an offset, a time, or a duration before now.
func parsePosition(text string) (position, error) {
	word := strings.ToLower(strings.TrimSpace(text))
	switch word {
	case "start", "earliest", "beginning":
		return position{}, nil
	case "end", "now", "latest", "-1": // -1 is the end, as in Kafka.
		return position{isEnd: true}, nil
	}
	if n, err := strconv.ParseInt(word, 10, 64); err == nil && n < 0 {
		return position{}, fmt.Errorf("%s is no offset; use start, end, a time, or an offset from 0 on", text)
	} else if err == nil {
		return position{isOffset: true, offset: samsa.Offset(n)}, nil
	}
	if ago, err := cli.ParseDuration(strings.TrimSuffix(strings.TrimPrefix(text, "-"), " ago")); err == nil && ago >= 0 {
		return position{time: time.Now().Add(-ago)}, nil
	}
	if at, ok := cli.ParseTime(text); ok {
		return position{time: at}, nil
	}
	return position{}, fmt.Errorf("%q is no place; use start, end, a time such as 2026-01-31T08:00:00Z, or how long ago, such as 1h30m", text)
}

// parseStartPosition parses a position that applies to all partitions of a topic, which an offset does not.
func parseStartPosition(text string) (samsa.Start, error) {
	pos, err := parsePosition(text)
	if err == nil && pos.isOffset {
		err = fmt.Errorf("%s may be an offset, and each partition has its own; use start, end or a time", text)
	}
	return pos.start(), err
}

// start converts a position that is not an offset.
func (pos position) start() samsa.Start {
	switch {
	case pos.isEnd:
		return samsa.StartLatest
	case !pos.time.IsZero():
		return samsa.StartAt(pos.time)
	}
	return samsa.StartEarliest
}

func offsetNeedsPartitionError(flag string, offset samsa.Offset) error {
	return cli.UsageError(fmt.Sprintf("%s: %d may be an offset, and each partition has its own; name one partition, such as orders/3, or use start, end or a time", flag, offset))
}

// A resolvedPosition is an offset, with the log start offset, the stable offset and the high watermark
// of its partition.
type resolvedPosition struct{ offset, start, stable, end samsa.Offset }

// resolve converts the position to an offset in p, which may be out of range if it was given as one. The
// end is the stable offset. It waits for a leader.
func (pos position) resolve(ctx context.Context, p namedPartition) (resolvedPosition, error) {
	offset := pos.offset
	if !pos.time.IsZero() {
		var err error
		if offset, err = p.OffsetAt(ctx, pos.time); err != nil {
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
	case pos.isEnd:
		offset = info.Stable
	case pos == position{}:
		offset = info.Start
	}
	return resolvedPosition{offset, info.Start, info.Stable, info.HighWatermark}, err
}

// resolveAll resolves a position in each partition. Each has its own timeout.
func (c *invocation) resolveAll(pos position, partitions []namedPartition) ([]resolvedPosition, error) {
	defer c.resetTimeout()
	return parallel.Map(c.interruptCtx, partitions, func(ctx context.Context, p namedPartition) (resolvedPosition, error) {
		ctx, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		return pos.resolve(ctx, p)
	})
}

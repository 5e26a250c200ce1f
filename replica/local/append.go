package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// An Appended is where a producer's batch stands in the log.
type Appended struct {
	First, End log.Offset
	Known      bool // an earlier attempt has written it, and nothing was appended now
}

// Append appends a producer's batch, once. The copy must lead. If the log has the batch from an
// earlier attempt, Append returns its place. It may not be committed there yet.
func (c *Copy) Append(b log.Batch) (Appended, error) {
	if len(b) > int(c.maxBatch.Load())+log.BatchOverhead {
		return Appended{}, fmt.Errorf("%w: %d bytes", log.ErrTooLarge, len(b))
	}
	first, known, err := c.Log.CheckProducer(b)
	if err != nil {
		return Appended{}, err
	}
	if known {
		return Appended{First: first, End: first + log.Offset(b.Count()), Known: true}, nil
	}
	first, err = c.Log.Append(c.Leader.Epoch(), b)
	return Appended{First: first, End: c.Log.End()}, err
}

// Keep notes how the copy's topic is kept by the newest metadata.
func (c *Copy) Keep(t partition.TopicConfig) {
	c.compacted.Store(t.Compact)
	c.maxBatch.Store(int64(t.MaxBatchBytes))
	c.life.mu.Lock()
	defer c.life.mu.Unlock()
	c.life.policy = retention.PolicyOf(t)
}

// MaxBatchBytes returns the size of the largest batch that the replica accepts from a producer.
func (c *Copy) MaxBatchBytes() int { return int(c.maxBatch.Load()) }

// CheckBatch returns why a producer's batch must be refused, or OK. It may be called at any time.
// If this process has just built the batch, built is its size before compression; otherwise it is 0.
func (c *Copy) CheckBatch(b log.Batch, built int, now time.Time) partition.Code {
	_, code := c.Validate(context.Background(), b, built, now)
	return code
}

// Validate is [Copy.CheckBatch] that waits for decompression memory only until ctx ends. It returns
// the batch to append; see [log.Log.Validate].
func (c *Copy) Validate(ctx context.Context, b log.Batch, built int, now time.Time) (log.Batch, partition.Code) {
	var code partition.Code
	var err error
	needsKeys, keyed := c.compacted.Load(), false
	if most := c.MaxBatchBytes(); built > 0 && !needsKeys {
		code = replica.CheckBuilt(b, built, most)
	} else {
		code = replica.CheckBatchWith(b, most, func(one log.Batch, inflated int) error {
			b, keyed, err = c.Log.Validate(ctx, one, inflated)
			return err
		})
	}
	switch {
	case err != nil && errors.Is(err, ctx.Err()):
		return nil, partition.OutOfResources
	case code != partition.OK:
		return nil, code
	case needsKeys && !keyed:
		return nil, partition.MissingKey
	case b.MaxTimestamp() > now.Add(partition.MaxAhead).UnixMilli():
		return nil, partition.InvalidTimestamp
	}
	return b, partition.OK
}

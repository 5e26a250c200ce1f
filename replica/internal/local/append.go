package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// An Appended is the offset range of a producer's batch in the log.
type Appended struct {
	First, End log.Offset
	Known      bool // the batch is a duplicate of an earlier attempt, so nothing was appended
}

// ErrFollowerFull means that a leader refuses a batch for lack of space on a follower.
var ErrFollowerFull = errors.New("the disk of a follower is full")

// withSpace calls write, unless the host denies b, the batch of p, the disk space.
func (r *Replica) withSpace(p *Producer, b log.Batch, write func() error) error {
	claimed, err := r.host.ClaimSpace(p, b)
	if err != nil {
		return err
	}
	if claimed > 0 {
		defer r.host.ReleaseSpace(claimed)
	}
	return write()
}

// Append appends a producer's batch idempotently. The replica must be the leader. If the log
// already has the batch from an earlier attempt, Append returns its offsets, which may not be
// committed yet.
func (r *Replica) Append(b log.Batch) (Appended, error) { return r.appendFor(&Producer{}, b) }

// appendFor is [Replica.Append] for the batch of a request.
func (r *Replica) appendFor(p *Producer, b log.Batch) (Appended, error) {
	if len(b) > int(r.maxBatchBytes.Load())+log.BatchOverhead {
		return Appended{}, fmt.Errorf("%w: %d bytes", log.ErrTooLarge, len(b))
	}
	first, known, err := r.Log.CheckProducer(b)
	if errors.Is(err, log.ErrOutOfSequence) && !p.Unsequenced && r.KeyPlacement() != nil { // see window.DeepLimit
		first, known = r.Log.FindOriginal(b)
	}
	if err != nil && !known && !p.Unsequenced && !r.resumesProducer(p, err) {
		return Appended{}, err
	}
	if known {
		return Appended{First: first, End: first + log.Offset(b.Count()), Known: true}, nil
	}
	err = r.withSpace(p, b, func() (err error) {
		first, err = r.Log.Append(r.Leader.Epoch(), b)
		return err
	})
	return Appended{First: first, End: r.Log.End()}, err
}

// resumesProducer reports whether p's batch is appended although the sequence check has returned err.
// A producer in its first transaction cannot have been forgotten, because a log remembers open ones.
func (r *Replica) resumesProducer(p *Producer, err error) bool {
	outOfSequence := errors.Is(err, log.ErrOutOfSequence) || errors.Is(err, log.ErrUnknownProducer)
	return outOfSequence && p.MayResume && p.Join.Serial != 1 && r.Log.MayHaveForgotten(p.Batch, p.Since)
}

// SetTopicConfig applies the topic's latest compaction, batch size, timestamp and retention settings.
func (r *Replica) SetTopicConfig(t partition.TopicConfig) {
	r.compacted.Store(t.Compact)
	if t.KeyHistory { // it is never turned off
		r.keyPlacement.Store(&keyhistory.Placement{Hash: t.KeyHash, Partition: r.ID.Partition, Partitions: t.Partitions})
	}
	r.timestampPolicy.Store(&timestampPolicy{logAppendTime: t.LogAppendTime, limits: partition.TimestampLimitsOf(t)})
	if topics.IsInternal(t.Name) {
		// Only coordinators write here. They store all changes of a group in one batch, and a batch
		// that is rejected interrupts every group of the partition.
		t.MaxBatchBytes = partition.LargestBatch
	}
	r.maxBatchBytes.Store(int64(t.MaxBatchBytes))
	r.retention.mu.Lock()
	defer r.retention.mu.Unlock()
	r.retention.policy, r.retention.timestampAllowance = retention.PolicyOf(t), retention.TimestampAllowance(t)
}

// KeyPlacement returns the keys that belong in this partition, or nil unless the topic has KeyHistory. It may be
// called from any goroutine.
func (r *Replica) KeyPlacement() *keyhistory.Placement { return r.keyPlacement.Load() }

// MaxBatchBytes returns the size of the largest batch that the replica accepts from a producer.
func (r *Replica) MaxBatchBytes() int { return int(r.maxBatchBytes.Load()) }

// CheckBatch returns OK, or the code with which a producer's batch must be rejected. It may be
// called from any goroutine. If this process has just built the batch, built is its size before
// compression; otherwise it is 0.
func (r *Replica) CheckBatch(b log.Batch, built int, now time.Time) partition.Code {
	_, code := r.ValidateBatch(context.Background(), b, built, now)
	return code
}

// ValidateBatch is like [Replica.CheckBatch], but stops waiting for decompression memory when ctx ends.
// It returns the batch to append; see [log.Log.Validate].
func (r *Replica) ValidateBatch(ctx context.Context, b log.Batch, built int, now time.Time) (log.Batch, partition.Code) {
	var code partition.Code
	var err error
	needsKeys, keyed := r.compacted.Load(), false
	if maxBytes := r.MaxBatchBytes(); built > 0 && !needsKeys {
		code = replica.CheckBuilt(b, built, maxBytes)
	} else {
		code = replica.CheckBatch(b, maxBytes, func(one log.Batch, inflated int) error {
			b, keyed, err = r.Log.Validate(ctx, one, inflated)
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
	}
	if code := r.checkTimestamps(ctx, b, now); code != partition.OK {
		return nil, code
	}
	return b, partition.OK
}

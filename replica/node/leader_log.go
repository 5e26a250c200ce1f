package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/rewrite"
)

// A LeaderLog gives access to the log of a partition that this broker leads, for one leader epoch.
// A state machine that runs at a partition's leader, such as a group coordinator, uses it to store
// its records. Once the epoch has ended, Append, Wait and Scan fail.
type LeaderLog struct {
	replica *Replica
	epoch   log.Epoch
}

// Epoch returns the leader epoch.
func (l *LeaderLog) Epoch() log.Epoch { return l.epoch }

// Append writes records as one batch, in call order, and returns the batch's end offset. The batch
// may not be committed yet; see Wait. Append fails if there are no records.
func (l *LeaderLog) Append(records []log.Record) (log.Offset, error) {
	op := l.newAppendOp(records)
	o := op.produce
	if !l.replica.appendBatch(l.replica.env.diskStalled.whenSet(), time.Now(), o, op) {
		return 0, fmt.Errorf("append to %s: disk does not answer: %w", l.replica.name(), partition.TimedOut)
	}
	code, end := o.appendResult, o.End
	l.replica.env.releaseProduceOp(o)
	if code != partition.OK {
		return 0, fmt.Errorf("append to %s: %w", l.replica.name(), code)
	}
	return end, nil
}

func (l *LeaderLog) newAppendOp(records []log.Record) *leaderAppendOp {
	size := 64
	for _, r := range records {
		size += log.RecordSize(r.Key, r.Value, r.Headers)
	}
	var b log.Builder
	b.Reset(make([]byte, 0, size))
	now := time.Now().UnixMilli()
	for _, r := range records {
		if r.Timestamp == 0 {
			r.Timestamp = now
		}
		b.Append(r.Timestamp, r.Key, r.Value, r.Headers)
	}
	// AcksNone keeps the op out of the list of waiting producers. Callers use Wait instead.
	batch := b.Build()
	return &leaderAppendOp{l.replica.env.newProduceOp(l.epoch, partition.AcksNone, batch), batch}
}

// leaderAppendOp applies the ISR check of an acks=all produce request, but does not wait for
// replication.
type leaderAppendOp struct {
	produce *produceOp
	batch   log.Batch
}

func (a *leaderAppendOp) perform(r *Replica, now time.Time) {
	if r.Leader != nil {
		if code := r.Leader.CanAppend(partition.AcksAll); code != partition.OK {
			a.produce.appendResult = code
			return
		}
	}
	first := r.Log.End()
	if a.produce.perform(r, now); r.Log.End() > first {
		r.rewrite.trackAppend(a.batch, first)
	}
}

// Wait returns nil once all records below end are committed. After an error it is unknown whether
// they will be.
func (l *LeaderLog) Wait(ctx context.Context, end log.Offset) error { return l.wait(ctx, end, true) }

// wait returns nil once the stable offset, or with uncommitted the high watermark, has reached end.
func (l *LeaderLog) wait(ctx context.Context, end log.Offset, uncommitted bool) error {
	b := &requestWaker{wake: make(chan struct{}, 1)}
	for {
		s := l.replica.Role()
		if !s.Leads || s.Epoch != l.epoch {
			return fmt.Errorf("wait on %s: %w", l.replica.name(), partition.NotLeader)
		}
		high := l.replica.HighWatermark() // the stable offset moves only with it
		if high >= end && (uncommitted || l.replica.StableOffset() >= end) {
			return nil
		}
		p := &local.Delayed{Waker: b, Role: s, High: max(end-1, high), Uncommitted: true}
		l.replica.AddDelayedFetch(p)
		select {
		case <-b.wake:
		case <-ctx.Done():
			l.replica.RemoveDelayedFetch(p)
			return context.Cause(ctx)
		}
		l.replica.RemoveDelayedFetch(p)
	}
}

// Scan calls each for every committed record, from the log start to the high watermark. It first
// waits until the high watermark has reached the start of this leader's epoch. If the only replica is
// corrupt beyond correction, the error matches [partition.ReplicaDamaged]. An I/O error does not, because
// it may be transient.
func (l *LeaderLog) Scan(ctx context.Context, each func(log.Record) error) error {
	s := l.replica.Role()
	if err := l.Wait(ctx, s.Begin); err != nil {
		return err
	}
	high, live := l.replica.HighWatermark(), new(rewrite.Table)
	for at := l.replica.Log.Start(); at < high; {
		data, err := l.replica.readCorrected(ctx, at, high)
		if err == nil && len(data) == 0 {
			err = partition.Internal // the high watermark is inside a batch
		}
		if err != nil {
			if _ = l.replica.ReadFault(at, err); errors.Is(err, log.ErrCorrupt) && l.replica.isSoleReplica() {
				err = fmt.Errorf("%w: %w", err, partition.ReplicaDamaged)
			}
			return fmt.Errorf("scan %s: %w", l.replica.name(), err)
		}
		for len(data) > 0 {
			var b log.Batch
			if b, data, err = log.SplitBatch(data); err != nil {
				return fmt.Errorf("scan %s: %w", l.replica.name(), err)
			}
			for rec, err := range b.Records() {
				if err != nil {
					return fmt.Errorf("scan %s: %w", l.replica.name(), err)
				}
				live.Apply(rec)
				if err := each(rec); err != nil {
					return err
				}
			}
			at = b.Next()
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	l.keepLiveRecords(live, high)
	return nil
}

package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/rewrite"
)

// The damaged sole replica of a [LeaderLog] is rewritten from the records that its coordinator has
// loaded and appended. See package rewrite.

const (
	rewriteBatchBytes = 64 << 10 // small enough for log.CorrectBitFlips
	minRewriteBackoff = time.Second
	maxRewriteBackoff = 10 * time.Minute
	// finalScrubTimeout bounds how long [Node.ScrubCoordinatorLogs] delays a shutdown.
	finalScrubTimeout = 2 * time.Second
)

// rewriteState is the part of a [Replica] that rewrites its log.
type rewriteState struct {
	// liveRecords is nil unless it reflects the whole log. Only the owner may set it or use the table.
	liveRecords atomic.Pointer[rewrite.Table]
	running     atomic.Bool
	below       log.Offset // the log start that an unfinished rewrite aims for, or 0; used by the owner
}

// keepLiveRecords hands the replica a table of its records below end.
func (l *LeaderLog) keepLiveRecords(table *rewrite.Table, end log.Offset) {
	r := l.replica
	if r.env.cfg.DisableSelfHealing || r.env.cfg.InMemory {
		return
	}
	r.submitOp(nonBlockingOp(func() {
		if r.Leader != nil && r.Leader.Epoch() == l.epoch && r.Log.End() == end {
			r.rewrite.liveRecords.Store(table)
			r.rewrite.below = 0
			r.startRewrite() // clears any damage that was reported before the load corrected it
		}
	}))
}

// trackAppend applies a batch that was appended at the offset first.
func (s *rewriteState) trackAppend(b log.Batch, first log.Offset) {
	table := s.liveRecords.Load()
	if table == nil {
		return
	}
	for rec, err := range b.Records() {
		if err != nil {
			s.liveRecords.Store(nil)
			return
		}
		rec.Offset += first - b.First()
		table.Apply(rec)
	}
}

func (r *Replica) canRewrite() bool {
	return r.rewrite.liveRecords.Load() != nil && r.needsRepairInPlace()
}

// startRewrite rewrites the log in the background if that is possible, and retries until it succeeds.
func (r *Replica) startRewrite() {
	if !r.canRewrite() || r.rewrite.running.Swap(true) {
		return
	}
	r.env.workers.Go(func() {
		defer r.rewrite.running.Store(false)
		for backoff := minRewriteBackoff; !r.tryRewrite(r.ctx) && sleep.For(r.ctx, backoff); {
			backoff = min(2*backoff, maxRewriteBackoff)
		}
	})
}

// tryRewrite returns false if the rewrite has failed and should be retried.
func (r *Replica) tryRewrite(ctx context.Context) bool {
	err := r.runRepair(ctx, r.rewriteLog)
	if err != nil && r.ctx.Err() == nil {
		r.env.logger.Warn("damaged replica not rewritten; trying again", "partition", r.name(), "error", err)
	}
	return err == nil
}

// rewriteLog deletes the old segments only after the new records are durable.
func (r *Replica) rewriteLog(ctx context.Context) (err error) {
	if !r.canRewrite() {
		return nil
	}
	l := &LeaderLog{replica: r, epoch: r.Role().Epoch}
	var start log.Offset
	r.runExclusively(func(now time.Time) { start, err = l.appendLiveRecords(now) })
	if err != nil {
		return err
	}
	end := r.Log.End()
	r.ScheduleFlush()
	if err := l.Wait(ctx, end); err != nil {
		return err
	}
	if err := r.Trim(start); err != nil {
		return err
	}
	r.env.logger.Warn("damaged replica rewritten from memory", "partition", r.name(), "start", start)
	return r.verifyRepair(ctx)
}

// appendLiveRecords runs on the owner, and returns the offset below which no record is live any more.
// After a failure, the next call continues, so that retries do not fill the disk.
func (l *LeaderLog) appendLiveRecords(now time.Time) (start log.Offset, err error) {
	r, s := l.replica, &l.replica.rewrite
	table := s.liveRecords.Load()
	if table == nil || r.Leader == nil {
		return 0, partition.NotLeader
	}
	if s.below <= r.Log.Start() {
		if err := r.Log.Roll(); err != nil {
			return 0, err
		}
		s.below = r.Log.End()
	}
	for _, records := range table.BatchesBelow(s.below, rewriteBatchBytes) {
		op := l.newAppendOp(records)
		if op.perform(r, now); op.produce.appendResult != partition.OK {
			return 0, op.produce.appendResult
		}
	}
	return s.below, nil
}

// ScrubCoordinatorLogs scrubs and repairs the sole replicas of [LeaderLog]s before a stop. The next start
// reads them in full, and would find the damage since the last scrub when it is beyond repair.
func (n *Node) ScrubCoordinatorLogs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, finalScrubTimeout)
	defer cancel()
	var buf []byte
	for _, r := range n.allReplicas() {
		if ctx.Err() != nil || n.ctx.Err() != nil {
			return
		}
		if r.rewrite.liveRecords.Load() == nil || !r.isSoleReplica() {
			continue
		}
		if buf == nil {
			buf = make([]byte, scrubReadBytes)
		}
		_, _, _ = r.Scrub(buf, ctx.Err) // only damage matters, which Scrub reports itself
		if r.canRewrite() {
			r.tryRewrite(ctx)
		}
	}
}

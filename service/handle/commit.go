package handle

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// These are the times to wait for writes to wait logs. Those of a commit and of a handover must fit in
// the 5 s that Consumer.Close has.
const (
	commitFlushTimeout   = time.Second
	handoverFlushTimeout = 2 * time.Second
	shutdownFlushTimeout = 5 * time.Second
)

var errWaitLogBehind = errors.New("the wait topic has not acknowledged its writes")

// commitLoop commits every CommitInterval until ctx is done.
func (r *runner) commitLoop(ctx context.Context) {
	ticker := time.NewTicker(r.cfg.Consumer.CommitInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if err := r.commitPositions(ctx); err != nil && ctx.Err() == nil {
			r.cfg.Logger.Debug("commit failed", "group", r.cfg.Group, "error", err)
		}
	}
}

// A pendingCommit is a position to commit.
type pendingCommit struct {
	partition *partitionState
	snapshot
}

// commitPositions commits the changed positions of the given partitions, or of all partitions if
// none are given. It leaves those with uncommitted output to the outputCommitter. It reads the
// positions only after acquiring commitLock, so an older position never overwrites a newer one.
func (r *runner) commitPositions(ctx context.Context, states ...*partitionState) error {
	r.commitLock <- struct{}{}
	defer func() { <-r.commitLock }()
	pending, omitted := r.pendingCommits(states)
	if len(pending) == 0 {
		return omitted
	}
	ctx, cancel := context.WithTimeout(ctx, r.commitTimeout)
	defer cancel()
	err := r.sendCommit(ctx, pending...)
	if errors.Is(err, samsa.ErrNotAssigned) && len(pending) > 1 { // nothing was committed, so retry each partition separately
		var errs []error
		for _, d := range pending {
			errs = append(errs, r.sendCommit(ctx, d))
		}
		err = errors.Join(errs...)
	}
	switch {
	case err == nil:
		r.commitTimeout = baseCommitTimeout
	case !errors.Is(err, context.Canceled):
		r.commitTimeout = min(2*r.commitTimeout, r.cfg.Consumer.RebalanceTimeout)
	}
	return errors.Join(err, omitted)
}

// proveOwnership repeats the commit that a new owner has found. It returns nil only if this member
// still owns the partition.
func (r *runner) proveOwnership(s *partitionState, found samsa.Position) error {
	r.commitLock <- struct{}{}
	defer func() { <-r.commitLock }()
	ctx, cancel := context.WithTimeout(s.wait.ctx, r.commitTimeout)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return err
	}
	return r.sendCommit(ctx, pendingCommit{s, snapshot{position: found, version: noVersion}})
}

// pendingCommits returns the positions that have changed since their last commit, sorted by topic
// and partition. omitted is not nil if it has left some out for the sake of their wait logs.
func (r *runner) pendingCommits(states []*partitionState) (pending []pendingCommit, omitted error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(states) == 0 {
		for _, s := range r.partitions {
			states = append(states, s)
		}
	}
	r.skipOffsetsWithoutRecords()
	now := time.Now()
	for _, s := range states {
		if !s.commits.needsCommit(s.lifecycle, s.window.Version()) {
			continue
		}
		r.moveWaitingRecords(s, now, false)
		if latest := s.snapshot(now); latest.position.Offset >= 0 {
			pending = append(pending, pendingCommit{s, latest})
		}
	}
	r.awaitProgress(commitFlushTimeout, func() bool {
		return !slices.ContainsFunc(pending, func(d pendingCommit) bool { return d.awaitsWrites() && d.partition.wait.writing })
	})
	pending, omitted = r.offerToGates(pending, time.Now())
	slices.SortFunc(pending, func(a, b pendingCommit) int {
		return cmp.Or(strings.Compare(a.partition.tp.Topic, b.partition.tp.Topic), cmp.Compare(a.partition.tp.Partition, b.partition.tp.Partition))
	})
	return pending, omitted
}

// offerToGates replaces the latest positions by those that may be committed. The caller must hold r.mu.
func (r *runner) offerToGates(latest []pendingCommit, now time.Time) (allowed []pendingCommit, omitted error) {
	allowed = latest[:0]
	for _, d := range latest {
		if d.awaitsWrites() {
			omitted = errWaitLogBehind
		}
		s := d.partition
		position, verdict := s.commits.offer(s.lifecycle, d.snapshot, now)
		switch verdict {
		case commitNow:
			allowed = append(allowed, pendingCommit{s, position})
		case commitOverdue:
			r.cfg.Logger.Warn("wait topic not writable; its partition is paused", "group", r.cfg.Group, "topic", s.tp.Topic, "partition", s.tp.Partition,
				"wait_topic", s.wait.log.topic)
		case commitLater, commitNever:
		}
	}
	return allowed, omitted
}

// awaitWrites waits until the given partitions have written everything to their wait logs, for at
// most timeout. The caller must hold r.mu.
func (r *runner) awaitWrites(timeout time.Duration, states []*partitionState) {
	r.awaitProgress(timeout, func() bool {
		return !slices.ContainsFunc(states, func(s *partitionState) bool { return s.wait.writing })
	})
}

// awaitProgress waits until done returns true, for at most timeout. The caller must hold r.mu.
func (r *runner) awaitProgress(timeout time.Duration, done func() bool) {
	if done() {
		return
	}
	timedOut := false
	deadline := time.AfterFunc(timeout, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		timedOut = true
		r.progress.Broadcast()
	})
	defer deadline.Stop()
	for !done() && !timedOut {
		r.progress.Wait()
	}
}

// skipOffsetsWithoutRecords moves the windows past the offsets at which the consumer has found no
// record, such as Kafka's transaction markers. At the end of a partition, they would remain as lag.
// No record is skipped, because the consumer counts records as processed only at the next Poll, when
// they are in their windows. The caller must hold r.mu.
func (r *runner) skipOffsetsWithoutRecords() {
	for _, pos := range r.consumer.Processed() {
		if s := r.partitions[pos.TopicPartition]; s != nil && !s.isRestoring() {
			r.reportExpiredRecords(s, s.window.SkipTo(pos.Offset, pos.Epoch))
		}
	}
}

// sendCommit sends one commit request. If the request is for a single partition that this member no
// longer owns, it drops the partition, because OnLost does not report partitions that are lost
// while OnAssigned is running. The caller must hold commitLock.
func (r *runner) sendCommit(ctx context.Context, pending ...pendingCommit) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	positions := make([]samsa.Position, len(pending))
	r.mu.Lock()
	for i, d := range pending {
		positions[i] = d.position
		// The consumer's retries must end with the partition. If it comes back, they would overwrite the
		// commits of its owners in between.
		d.partition.cancelCommit = cancel
		if d.partition.isGone() {
			cancel(samsa.ErrNotAssigned)
		}
	}
	r.mu.Unlock()
	err := r.consumer.CommitAt(ctx, positions...)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, samsa.ErrNotAssigned) {
		err = cause
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range pending {
		d.partition.cancelCommit = nil
	}
	switch {
	case err == nil:
		for _, d := range pending {
			d.partition.commits.recordCommit(d.snapshot)
		}
	case len(pending) == 1 && errors.Is(err, samsa.ErrNotAssigned) && !pending[0].partition.isGone():
		r.dropPartition(pending[0].partition)
	}
	return err
}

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

// waitLogFlushTimeout is how long a commit waits for writes to wait logs. It then leaves out the
// partitions whose writes are still pending.
const waitLogFlushTimeout = 5 * time.Second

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

// A pendingCommit is a position to commit, together with the window version that it reflects.
type pendingCommit struct {
	partition       *partitionState
	position        samsa.Position
	positionVersion int
	written         func() bool // reports whether the wait log allows the commit yet; nil means yes
}

// commitPositions commits the changed positions of the given partitions, or of all partitions if
// none are given. It reads the positions only after acquiring commitLock, so an older position
// never overwrites a newer one.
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

// proveOwnership returns nil if a commit shows that this member still owns a partition. If the
// partition is not running yet, it repeats the commit that it has found.
func (r *runner) proveOwnership(s *partitionState, found samsa.Position, running bool) error {
	r.commitLock <- struct{}{}
	defer func() { <-r.commitLock }()
	r.mu.Lock()
	commit := pendingCommit{partition: s, position: found, positionVersion: -1}
	if running {
		commit.position = s.window.Position(time.Now())
	}
	r.mu.Unlock()
	ctx, cancel := context.WithTimeout(s.wait.ctx, r.commitTimeout)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return err
	}
	return r.sendCommit(ctx, commit)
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
		if s.noLongerAssigned || s.wait.restoring || s.committedPositionVersion == s.window.Version() {
			continue
		}
		r.moveWaitingRecords(s, now, false)
		if pos := s.window.Position(now); pos.Offset >= 0 {
			pending = append(pending, pendingCommit{s, pos, s.window.Version(), s.window.PendingWrites()})
		}
	}
	isBlocked := func(d pendingCommit) bool { return d.written != nil && !d.written() }
	r.awaitProgress(waitLogFlushTimeout, func() bool {
		return !slices.ContainsFunc(pending, func(d pendingCommit) bool { return isBlocked(d) && d.partition.wait.writing })
	})
	if slices.ContainsFunc(pending, isBlocked) {
		omitted = errWaitLogBehind
	}
	pending = slices.DeleteFunc(pending, func(d pendingCommit) bool { return isBlocked(d) || d.partition.noLongerAssigned })
	slices.SortFunc(pending, func(a, b pendingCommit) int {
		return cmp.Or(strings.Compare(a.partition.tp.Topic, b.partition.tp.Topic), cmp.Compare(a.partition.tp.Partition, b.partition.tp.Partition))
	})
	return pending, omitted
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
		if s := r.partitions[pos.TopicPartition]; s != nil && !s.wait.restoring {
			r.reportExpiredRecords(s, s.window.SkipTo(pos.Offset, pos.Epoch))
		}
	}
}

// sendCommit sends one commit request. If the request is for a single partition that this member no
// longer owns, it drops the partition, because OnLost does not report partitions that are lost
// while OnAssigned is running.
func (r *runner) sendCommit(ctx context.Context, pending ...pendingCommit) error {
	positions := make([]samsa.Position, len(pending))
	for i, d := range pending {
		positions[i] = d.position
	}
	err := r.consumer.CommitAt(ctx, positions...)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		for _, d := range pending {
			d.partition.committedPositionVersion, d.partition.committedOffset = d.positionVersion, d.position.Offset
		}
	case len(pending) == 1 && errors.Is(err, samsa.ErrNotAssigned):
		r.dropPartition(pending[0].partition)
	}
	return err
}

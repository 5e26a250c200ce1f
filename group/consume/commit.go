package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A pendingCommit is a position to commit for one partition.
type pendingCommit struct {
	partition *partitionState
	position  offsetEpoch
}

// Commit commits offsets, and returns once the group's coordinator has confirmed them. Given
// records, it marks them and all earlier records of their partitions as processed, and commits
// those. Given none, it commits all processed records, which excludes the loop's current record and
// the records of the last Poll, or fails with Config.Manual. After Close has returned, Commit always
// fails with an error that matches [ErrClosed].
func (c *Consumer) Commit(ctx context.Context, recs ...Record) error {
	if c.membership.session == nil {
		return errNoGroup
	}
	if c.ctx.Err() != nil {
		return &CommitError{Group: c.cfg.Group, Err: ErrClosed}
	}
	if err := c.checkOrdinaryCommit(); err != nil {
		return err
	}
	if len(recs) == 0 && c.cfg.Manual { // an empty list of finished records must not commit the unfinished ones
		return errNoRecords
	}
	return c.interceptCommit(func() error { return c.commitRecords(ctx, recs) })
}

// commitRecords implements Commit for an open consumer in a group.
func (c *Consumer) commitRecords(ctx context.Context, recs []Record) error {
	if len(recs) == 0 {
		err := c.commitAllProcessed(ctx)
		markUnknownIfInterrupted(ctx, err)
		return err
	}
	commits, err := c.markRecordsProcessed(recs)
	if err != nil {
		return err
	}
	err = c.commitShared(ctx, commits)
	markUnknownIfInterrupted(ctx, err)
	return err
}

// markUnknownIfInterrupted marks the outcome as unknown if the end of ctx has failed a commit. Even if
// nothing was sent, its records stay processed, and the consumer's next commit includes them.
func markUnknownIfInterrupted(ctx context.Context, err error) {
	if commitErr, ok := errors.AsType[*CommitError](err); ok && errors.Is(err, ctx.Err()) {
		commitErr.Unknown = true
	}
}

// commitAllProcessed commits the processed records of all partitions for a caller that reports the
// result. Unlike commitProcessedOffsets, it fails if a partition is lost before its commit is confirmed.
func (c *Consumer) commitAllProcessed(ctx context.Context) error {
	c.mu.Lock()
	wanted := c.uncommittedPositions(nil)
	c.mu.Unlock()
	if err := c.commitProcessedOffsets(ctx, nil); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, pc := range wanted {
		if p := pc.partition; p.removed && p.progress.committed.offset < pc.position.offset {
			return &CommitError{Group: c.cfg.Group, Unknown: true, Err: &Error{p.name, ErrNotAssigned}}
		}
	}
	return nil
}

// markRecordsProcessed marks records as processed and returns the positions to commit. The highest
// record of each partition determines its position. If the records are rejected, it changes nothing.
func (c *Consumer) markRecordsProcessed(recs []Record) ([]pendingCommit, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var commits []pendingCommit
	var firsts []offsetEpoch // for each commit, the position after the first given record
	for i := range recs {
		rec := &recs[i]
		p := c.partitionOf(rec)
		if p == nil {
			return nil, &Error{TopicPartition{rec.Topic, rec.Partition}, ErrNotAssigned}
		}
		m := offsetEpoch{rec.Offset + 1, rec.Epoch}
		if at := slices.IndexFunc(commits, func(pc pendingCommit) bool { return pc.partition == p }); at < 0 {
			commits = append(commits, pendingCommit{p, m})
			firsts = append(firsts, m)
		} else if rec.Offset > commits[at].position.offset-1 { // m.offset may have overflowed
			commits[at].position = m
		}
	}
	for i, pc := range commits {
		if p := pc.partition; !p.mayCommit(firsts[i], pc.position) {
			return nil, &Error{p.name, fmt.Errorf("%w: the record at offset %d has not been read since the partition was assigned, or since a Seek", ErrNotAssigned, pc.position.offset-1)}
		}
	}
	for i, pc := range commits {
		pc.partition.progress.markProcessedUpTo(pc.position)
		commits[i].position = pc.partition.progress.explicitlyProcessed // an earlier record never moves the position back
	}
	c.noteProgress()
	return commits, nil
}

// mayCommit reports whether a batch may be committed, given the positions after its first and its
// highest record. The highest must have been delivered. If that was before the last reset, the first
// must have been delivered again since, as in a batch that spans a rejoin or a Seek.
func (p *partitionState) mayCommit(first, highest offsetEpoch) bool {
	if !p.hasPosition {
		return false
	}
	if p.progress.wasDelivered(highest) {
		return true
	}
	return p.progress.wasDelivered(first) && p.earlierDeliveries.contains(highest.offset-1)
}

// partitionOf returns the partition that a record came from, or nil. A record of a topic that has
// since been deleted and recreated matches no partition, because its offset is meaningless in the
// new topic. The caller must hold mu.
func (c *Consumer) partitionOf(rec *Record) *partitionState {
	for _, p := range c.partitions {
		if p.name == (TopicPartition{rec.Topic, rec.Partition}) && (rec.TopicID == p.id.Topic || rec.TopicID == partition.UUID{}) {
			return p
		}
	}
	return nil
}

// commitProcessedOffsets commits the processed records of the given partitions, or of all
// partitions if only is nil.
func (c *Consumer) commitProcessedOffsets(ctx context.Context, only []*partitionState) error {
	return c.commitWithRetry(ctx, func() ([]pendingCommit, error) { return c.uncommittedPositions(only), nil })
}

// uncommittedPositions returns the processed positions that differ from the committed ones, for the
// given partitions or, if only is nil, for all. The caller must hold mu.
func (c *Consumer) uncommittedPositions(only []*partitionState) []pendingCommit {
	var commits []pendingCommit
	for _, p := range c.partitions {
		if m, ok := p.progress.uncommittedPosition(); ok && p.hasPosition && (only == nil || slices.Contains(only, p)) {
			commits = append(commits, pendingCommit{p, m})
		}
	}
	return commits
}

// commitWithRetry retries a commit until the coordinator confirms or rejects it. It calls commits
// with mu held before each attempt, because more records may have been processed, or the partitions
// lost. Only one commit is in flight at a time, so that an older one cannot overwrite a newer one.
func (c *Consumer) commitWithRetry(ctx context.Context, commits func() ([]pendingCommit, error)) error {
	return c.commitWithMetadata(ctx, nil, commits)
}

// commitWithMetadata is like commitWithRetry, but attaches metadata[i] to the i-th partition. The
// metadata may be nil.
func (c *Consumer) commitWithMetadata(ctx context.Context, metadata []string, commits func() ([]pendingCommit, error)) (result error) {
	defer func() { c.countCommitError(result) }()
	commitErr := &CommitError{Group: c.cfg.Group}
	select {
	case c.commitSem <- struct{}{}:
		defer func() { <-c.commitSem }()
	case <-ctx.Done():
		commitErr.Err = ctx.Err()
		return commitErr
	}
	for backoff := initialBackoff; ; backoff = min(2*backoff, maxBackoff) {
		c.mu.Lock()
		current, err := commits()
		req := c.commitRequest(current)
		for i, text := range metadata[:min(len(metadata), len(current))] {
			req.Partitions[i].Metadata = cmp.Or(text, req.Partitions[i].Metadata)
		}
		c.addMissingEpochs(req.Partitions)
		c.mu.Unlock()
		if err != nil {
			commitErr.Err = err
			return commitErr
		}
		if len(current) == 0 {
			return nil
		}
		if ctx.Err() != nil {
			commitErr.addCause(ctx.Err())
			return commitErr
		}
		c.forgetCommitted(current)
		resp, err := c.attemptCommit(ctx, req)
		if errors.Is(err, partition.Denied) {
			if len(resp.Partitions) == len(current) { // the offsets of other topics may have been stored
				_ = c.handleCommitResponse(commitErr, current, resp.Partitions)
			}
			commitErr.Err = err
			return commitErr
		}
		if err == nil && resp.Code == partition.OK {
			return c.handleCommitResponse(commitErr, current, resp.Partitions)
		}
		if retry := commitErr.recordAttempt(resp.Code, err); !retry {
			return commitErr
		}
		if !sleep.UntilEvent(c.ctx, ctx.Done(), backoff) {
			commitErr.addCause(ErrClosed)
			return commitErr
		}
	}
}

// forgetCommitted precedes a request. Until that is confirmed, the group may have either the old
// position or the new one, so a later commit of either must be sent.
func (c *Consumer) forgetCommitted(commits []pendingCommit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, pc := range commits {
		pc.partition.progress.committed = unknownOffset
	}
}

func (c *Consumer) attemptCommit(ctx context.Context, req offsets.CommitRequest) (offsets.CommitResponse, error) {
	var resp offsets.CommitResponse
	err := c.callWithTimeout(ctx, &c.timeouts.commit, "commit", func(ctx context.Context) (err error) {
		resp, err = c.cluster.Commit(ctx, req)
		return err
	})
	if err == nil && resp.Code == partition.OK && len(resp.Partitions) != len(req.Partitions) {
		err = errResponseMismatch
	}
	return resp, err
}

// commitRequest builds the next commit request. The caller must hold mu.
func (c *Consumer) commitRequest(commits []pendingCommit) offsets.CommitRequest {
	c.membership.commitSequence++
	req := offsets.CommitRequest{
		Group: c.cfg.Group, Member: c.cfg.Member,
		MemberEpoch: c.membership.session.Epoch(), Sequence: c.membership.commitSequence,
		Partitions: make([]offsets.PartitionCommit, len(commits)),
	}
	for i, pc := range commits {
		c.flushPartitionStats(pc.partition, 0)
		req.Partitions[i] = offsets.PartitionCommit{ID: pc.partition.id, Offset: pc.position.offset, Epoch: c.commitEpoch(pc)}
		if c.cfg.External != nil {
			req.Partitions[i].Metadata = ExternalCommitMetadata
		}
	}
	return req
}

// handleCommitResponse records the commits that succeeded, and returns an error if any partition
// failed.
func (c *Consumer) handleCommitResponse(commitErr *CommitError, commits []pendingCommit, codes []partition.Code) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.noteProgress()
	commitErr.Err = nil // of an earlier attempt
	for i, pc := range commits {
		if codes[i] == partition.OK {
			pc.partition.progress.markCommitted(pc.position)
		} else if commitErr.Err == nil || codes[i].Is(partition.LimitExceeded) {
			commitErr.Err = &Error{pc.partition.name, codes[i]}
		}
	}
	if commitErr.Err == nil {
		return nil
	}
	return commitErr
}

// recordAttempt records the outcome of a failed commit attempt, and reports whether to retry.
func (e *CommitError) recordAttempt(code partition.Code, err error) (retry bool) {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("the group's coordinator did not answer") // the attempt timed out, not the caller's context
		if previous, ok := e.Err.(partition.Code); ok {
			err = fmt.Errorf("%w; the last response was: %s", err, previous.Error())
		}
	}
	if err != nil {
		e.Unknown, e.Err = true, err
		return true
	}
	e.Err = code
	e.Unknown = e.Unknown || code == partition.NotCoordinator || code.OutcomeUnknown()
	return code.Retriable() || code.OutcomeUnknown()
}

// addCause wraps the last attempt's error in the reason why retrying stopped.
func (e *CommitError) addCause(reason error) {
	if e.Err != nil {
		reason = fmt.Errorf("%w: %w", reason, e.Err)
	}
	e.Err = reason
}

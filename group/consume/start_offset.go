package consume

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// maxPendingBackoff limits the delay between the end of a transaction that has a partition's offset, and the
// start of that partition.
const maxPendingBackoff = 50 * time.Millisecond

// resolveStartOffsets determines the start offsets of the partitions that have no position, and
// retries until none is left. At most one goroutine runs it at a time.
func (c *Consumer) resolveStartOffsets() {
	for backoff := time.Duration(0); sleep.For(c.ctx, backoff); {
		c.mu.Lock()
		parts := c.partitionsWithoutPosition()
		c.resolvingStartOffsets = len(parts) > 0
		c.mu.Unlock()
		if len(parts) == 0 {
			return
		}
		starts, ok := c.fetchGroupStarts(parts)
		backoff = min(max(2*backoff, initialBackoff), maxBackoff)
		switch {
		case !ok || !c.tryResolveStartOffsets(starts):
		case len(starts.parts) < len(parts): // the others have a pending offset
			backoff = min(backoff, maxPendingBackoff)
		default:
			backoff = initialBackoff
		}
		c.scanPartitionsAndFetch()
	}
}

// partitionsWithoutPosition returns the partitions that need a start offset. The caller must hold
// mu.
func (c *Consumer) partitionsWithoutPosition() []*partitionState {
	var parts []*partitionState
	for _, p := range c.partitions {
		if !p.hasPosition && !p.awaitingOnAssignedReturn && !p.revoking {
			parts = append(parts, p)
		}
	}
	return parts
}

// tryResolveStartOffsets makes one attempt to position the partitions, and reports whether it
// succeeded for all of them.
func (c *Consumer) tryResolveStartOffsets(from groupStarts) bool {
	if len(from.parts) == 0 {
		return true
	}
	external := c.cfg.External != nil
	if external && !c.readExternalOffsets(from.parts, from.byMembers, from.committed) {
		return false
	}
	defaults := make([]offsetEpoch, len(from.parts))
	found := make([]bool, len(from.parts))
	parallel.ForEach(len(from.parts), parallel.MaxRequests, func(i int) {
		if from.committed[i].offset < 0 {
			defaults[i], found[i] = c.defaultStartOffset(from.parts[i], from.younger[i])
		}
	})
	allResolved := true
	var starts []pendingCommit
	for i, p := range from.parts {
		if m := from.committed[i]; m.offset >= 0 {
			if external {
				c.initPosition(p, m, unknownOffset)
			} else {
				c.initPosition(p, m, m)
			}
			continue
		}
		at := defaults[i]
		switch {
		case !found[i]:
			allResolved = false
		case external || c.membership.session != nil && (c.cfg.Start == Latest || c.cfg.Start == AtTime):
			starts = append(starts, pendingCommit{p, at})
		default:
			c.initPosition(p, at, unknownOffset)
		}
	}
	if external {
		return c.storeExternalStartOffsets(starts) && allResolved
	}
	return c.commitStartOffsets(starts) && allResolved
}

// initPosition sets p's initial and committed positions, unless Seek has already positioned it.
func (c *Consumer) initPosition(p *partitionState, at, committed offsetEpoch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !p.removed && !p.hasPosition {
		p.resetPosition(at)
		p.progress.committed = committed
		if c.cfg.Start == Latest && c.membership.session != nil {
			c.startedPartitions[p.id] = true
		}
		c.noteProgress()
	}
}

// commitStartOffsets commits the group's start offsets before any record is delivered, even with
// Config.Manual. Otherwise a restart before the first commit would look up the end offset again,
// and skip the records produced in between. It reports whether the commit succeeded.
func (c *Consumer) commitStartOffsets(starts []pendingCommit) bool {
	if len(starts) == 0 {
		return true
	}
	err := c.commitWithRetry(c.ctx, func() (remaining []pendingCommit, _ error) {
		for _, pc := range starts {
			if !pc.partition.removed && !pc.partition.hasPosition {
				remaining = append(remaining, pc)
			}
		}
		return remaining, nil
	})
	if err != nil {
		c.reportDenial(err)
		c.cfg.Logger.Debug("commit of the first offsets failed", "error", err)
	}
	for _, pc := range starts {
		c.mu.Lock()
		committed := pc.partition.progress.committed == pc.position
		c.mu.Unlock()
		if committed {
			c.initPosition(pc.partition, pc.position, pc.position)
		}
	}
	return err == nil
}

// groupStarts is the group's information about partitions that may start. Its slices are parallel.
type groupStarts struct {
	parts     []*partitionState
	committed []offsetEpoch // unknownOffset without a commit
	byMembers []callback.Commit
	younger   []bool // see offsets.FetchAnswer
}

// add appends a partition that has no commit.
func (s *groupStarts) add(p *partitionState, younger bool) {
	s.parts = append(s.parts, p)
	s.committed = append(s.committed, unknownOffset)
	s.byMembers = append(s.byMembers, callback.Commit{})
	s.younger = append(s.younger, younger)
}

// fetchGroupStarts fetches the group's committed offsets, and reports whether it succeeded. It omits the
// partitions whose offset an unfinished transaction may still replace.
func (c *Consumer) fetchGroupStarts(parts []*partitionState) (starts groupStarts, ok bool) {
	if c.membership.session == nil {
		for _, p := range parts {
			starts.add(p, false)
		}
		return starts, true
	}
	req := offsets.FetchRequest{Group: c.cfg.Group, Member: c.cfg.Member, Partitions: make([]partition.ID, len(parts)), AcceptPending: true}
	for i, p := range parts {
		req.Partitions[i] = p.id
	}
	c.mu.Lock()
	req.MemberEpoch = c.membership.session.Epoch()
	c.mu.Unlock()
	var resp offsets.FetchResponse
	err := c.callWithTimeout(c.ctx, &c.timeouts.fetchOffsets, "fetch of committed offsets", func(ctx context.Context) (err error) {
		resp, err = c.cluster.FetchOffsets(ctx, req)
		return err
	})
	if c.cfg.Matcher == nil { // a pattern drops a hidden topic by itself
		c.reportDenial(err)
	}
	if err == nil {
		err = resp.Code.Err()
	}
	if err == nil && len(resp.Partitions) != len(parts) {
		err = errResponseMismatch
	}
	if err != nil {
		c.cfg.Logger.Debug("fetch of committed offsets failed", "error", err)
		return starts, false
	}
	pending := make(map[partition.ID]bool, len(resp.Pending))
	for _, id := range resp.Pending {
		pending[id] = true
	}
	for i, a := range resp.Partitions {
		if pending[parts[i].id] {
			continue
		}
		starts.add(parts[i], a.Younger)
		if a.Found && a.ID == parts[i].id {
			last := len(starts.parts) - 1
			starts.committed[last] = offsetEpoch{a.Commit.Offset, max(a.Commit.Epoch, log.NoEpoch)}
			starts.byMembers[last] = c.inspectCommit(parts[i], a.Commit)
		}
	}
	return starts, true
}

// defaultStartOffset returns the start position for a partition without a commit, and false if the
// lookup failed. Earliest simply starts at offset 0: if that has been deleted, the fetch response
// supplies the log start offset.
func (c *Consumer) defaultStartOffset(p *partitionState, younger bool) (offsetEpoch, bool) {
	switch c.cfg.Start {
	case Earliest:
		return offsetEpoch{0, log.NoEpoch}, true
	case At:
		return offsetEpoch{c.cfg.From, log.NoEpoch}, true
	case AtTime:
		at, err := c.offsetForTime(c.ctx, p.id, c.cfg.Since)
		return at, err == nil
	case Latest:
		if younger {
			return offsetEpoch{0, log.NoEpoch}, true
		}
		if c.cfg.Baseline != nil && !c.hasStartedBefore(p.id) {
			return c.startAtCreation(p.id)
		}
	}
	leaders, _ := c.cluster.Leaders([]partition.ID{p.id})
	if leaders[0].Broker == partition.NoBroker {
		return unknownOffset, false
	}
	var info partition.InfoResponse
	err := c.callWithTimeout(c.ctx, &c.timeouts.leaderLookup, "search for the newest record", func(ctx context.Context) (err error) {
		info, err = c.cluster.Info(ctx, leaders[0].Broker, partition.InfoRequest{ID: p.id})
		return err
	})
	if err != nil || info.Code != partition.OK {
		if !c.reportDenial(err) {
			c.reportUnreadablePartition(p.id, info.Code)
		}
		return unknownOffset, false
	}
	return offsetEpoch{c.readableEnd(info.Stable(), info.HighWatermark), log.NoEpoch}, true
}

// startAtCreation returns the position at which a partition ended when the consumer was created, and
// false if the lookup failed.
func (c *Consumer) startAtCreation(id partition.ID) (offsetEpoch, bool) {
	if end, known := c.cfg.Baseline.EndAtCreation(id); known {
		return offsetEpoch{end, log.NoEpoch}, true
	}
	at, err := c.offsetForTime(c.ctx, id, c.cfg.Baseline.CreationTime())
	return at, err == nil
}

// hasStartedBefore reports whether the consumer has had a position in a partition. If its group has
// lost the commit since, a return to the consumer's creation would repeat all that it has read.
func (c *Consumer) hasStartedBefore(id partition.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.startedPartitions[id]
}

// offsetForTime makes one attempt to find the first record at or after time t.
func (c *Consumer) offsetForTime(ctx context.Context, id partition.ID, t int64) (offsetEpoch, error) {
	leaders, _ := c.cluster.Leaders([]partition.ID{id})
	if leaders[0].Broker == partition.NoBroker {
		return unknownOffset, partition.NotLeader
	}
	var resp partition.FindTimeResponse
	err := c.callWithTimeout(ctx, &c.timeouts.leaderLookup, "search for a record by time", func(ctx context.Context) (err error) {
		resp, err = c.cluster.FindTime(ctx, leaders[0].Broker, partition.FindTimeRequest{ID: id, Time: t, Uncommitted: c.cfg.Uncommitted})
		return err
	})
	if c.reportDenial(err) {
		return unknownOffset, err
	}
	if err != nil {
		return unknownOffset, partition.NotAvailable
	}
	c.reportUnreadablePartition(id, resp.Code)
	return offsetEpoch{resp.Offset, log.NoEpoch}, resp.Code.Err()
}

// reportUnreadablePartition passes an error to the application if code means that access to the
// partition is denied or its replica is damaged.
func (c *Consumer) reportUnreadablePartition(id partition.ID, code partition.Code) {
	if code != partition.Denied && code != partition.ReplicaDamaged {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.partitions {
		if p.id == id {
			c.pendingErr = &Error{p.name, code}
			chans.Notify(c.wakeDelivery)
		}
	}
}

// SeekTime moves each currently assigned partition to its first record at or after t, in Unix
// milliseconds, or to its end if there is no such record. It waits for leaders until ctx is done,
// in which case some partitions may already have been moved.
func (c *Consumer) SeekTime(ctx context.Context, t int64) error {
	c.mu.Lock()
	c.trackBeforeFirstRead()
	tooEarly := !c.started && (c.membership.session != nil || c.cfg.Matcher != nil)
	c.mu.Unlock()
	if tooEarly {
		return errSeekBeforeRead
	}
	return parallel.Do(ctx, c.Assigned(), func(ctx context.Context, tp TopicPartition) error {
		return c.seekTime(ctx, tp, t)
	})
}

func (c *Consumer) seekTime(ctx context.Context, tp TopicPartition, t int64) error {
	for backoff := initialBackoff; ; backoff = min(2*backoff, maxBackoff) {
		c.mu.Lock()
		p := c.findPartition(tp)
		if p == nil || p.revoking {
			c.mu.Unlock()
			return nil // the partition was revoked in the meantime
		}
		id := p.id
		c.mu.Unlock()
		at, err := c.offsetForTime(ctx, id, t)
		if errors.Is(err, partition.ReplicaDamaged) || errors.Is(err, partition.Denied) {
			return &Error{tp, err}
		}
		if err == nil {
			if err := c.Seek(tp, at.offset); !errors.Is(err, ErrNotAssigned) {
				return err
			}
			return nil
		}
		if !sleep.For(c.ctx, backoff) {
			return ErrClosed
		}
		if ctx.Err() != nil {
			return &Error{tp, context.Cause(ctx)}
		}
	}
}

package consume

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// errManualCommitRequired is returned by CommitAt without Config.Manual, because an automatic
// commit would overwrite the position.
var errManualCommitRequired = fmt.Errorf("commit of a position without Manual: %w; set Manual", partition.Unsupported)

// A Position is a group's committed position in one partition.
type Position struct {
	Place    TopicPartition
	Offset   log.Offset // offset of the next record to read, or -1 if nothing is committed
	Epoch    log.Epoch  // leader epoch of the last record read, or log.NoEpoch if unknown
	Metadata string     // application-defined; at most offsets.MaxMetadata bytes
}

// validate returns an error if the position cannot be committed.
func (p Position) validate() error {
	if p.Offset < 0 {
		return &Error{p.Place, fmt.Errorf("%w: offset %d", partition.OutOfRange, p.Offset)}
	}
	if len(p.Metadata) > offsets.MaxMetadata {
		return &Error{p.Place, fmt.Errorf("its metadata have %d bytes, and may have %d", len(p.Metadata), offsets.MaxMetadata)}
	}
	return nil
}

// Committed returns the group's committed positions for the given partitions, in the same order, or
// for all assigned partitions if none are given. It retries until the coordinator responds or ctx
// is done. It may be called from a callback.
func (c *Consumer) Committed(ctx context.Context, partitions ...TopicPartition) ([]Position, error) {
	if c.membership.session == nil {
		return nil, errNoGroup
	}
	if len(partitions) == 0 {
		if partitions = c.Assigned(); len(partitions) == 0 {
			return nil, nil
		}
	}
	for backoff := initialBackoff; ; backoff = min(2*backoff, maxBackoff) {
		positions, err := c.fetchPositions(ctx, partitions)
		switch {
		case err == nil || errors.Is(err, ErrNotAssigned) || errors.Is(err, partition.Denied) || errors.Is(err, partition.ReplicaDamaged):
			return positions, err
		case c.ctx.Err() != nil:
			return nil, ErrClosed
		case ctx.Err() != nil:
			return nil, fmt.Errorf("fetch what group %s has committed: %w: %w", c.cfg.Group, ctx.Err(), err)
		}
		sleep.UntilEvent(ctx, c.ctx.Done(), backoff)
	}
}

// fetchPositions makes one attempt to fetch committed positions. If the consumer is no longer a
// member, it will soon lose its partitions, and a later attempt fails with ErrNotAssigned.
func (c *Consumer) fetchPositions(ctx context.Context, partitions []TopicPartition) ([]Position, error) {
	req := offsets.FetchRequest{Group: c.cfg.Group, Member: c.cfg.Member, Partitions: make([]partition.ID, len(partitions))}
	c.mu.Lock()
	for i, tp := range partitions {
		p := c.findPartition(tp)
		if p == nil {
			c.mu.Unlock()
			return nil, &Error{tp, ErrNotAssigned}
		}
		req.Partitions[i] = p.id
	}
	req.MemberEpoch = c.membership.session.Epoch()
	c.mu.Unlock()
	var resp offsets.FetchResponse
	err := c.callWithTimeout(ctx, &c.timeouts.fetchOffsets, "fetch of committed offsets", func(ctx context.Context) (err error) {
		resp, err = c.cluster.FetchOffsets(ctx, req)
		return err
	})
	if err == nil {
		err = resp.Code.Err()
	}
	if err == nil && len(resp.Partitions) != len(partitions) {
		err = errResponseMismatch
	}
	if err != nil {
		return nil, err
	}
	positions := make([]Position, len(partitions))
	for i, a := range resp.Partitions {
		positions[i] = Position{Place: partitions[i], Offset: -1, Epoch: log.NoEpoch}
		if a.Found {
			positions[i] = Position{partitions[i], a.Commit.Offset, max(a.Commit.Epoch, log.NoEpoch), a.Commit.CommitterMetadata()}
		}
	}
	return positions, nil
}

// CommitAt commits positions in one request, and returns once the coordinator has confirmed them.
// Any offset is allowed, including one below the previous commit. CommitAt requires Config.Manual,
// because an automatic commit would overwrite the metadata.
func (c *Consumer) CommitAt(ctx context.Context, positions ...Position) error {
	switch {
	case c.membership.session == nil:
		return errNoGroup
	case !c.cfg.Manual:
		return errManualCommitRequired
	case c.ctx.Err() != nil:
		return &CommitError{Group: c.cfg.Group, Err: ErrClosed}
	}
	for _, p := range positions {
		if err := p.validate(); err != nil {
			return err
		}
	}
	if err := c.checkOrdinaryCommit(); err != nil {
		return err
	}
	return c.interceptCommit(func() error { return c.commitPositions(ctx, positions) })
}

// commitPositions implements CommitAt for valid positions.
func (c *Consumer) commitPositions(ctx context.Context, positions []Position) error {
	metadata := make([]string, len(positions))
	for i, p := range positions {
		metadata[i] = p.Metadata
	}
	return c.commitWithMetadata(ctx, metadata, func() ([]pendingCommit, error) {
		commits := make([]pendingCommit, len(positions))
		for i, pos := range positions {
			p := c.findPartition(pos.Place)
			if p == nil {
				return nil, &Error{pos.Place, ErrNotAssigned}
			}
			commits[i] = pendingCommit{p, offsetEpoch{pos.Offset, pos.Epoch}}
		}
		return commits, nil
	})
}

// Processed returns the position after the processed records of each assigned partition that has a
// position. It includes any directly following offsets that have turned out to have no record.
func (c *Consumer) Processed() []Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	var positions []Position
	for _, p := range c.partitions {
		if at := p.progress.processed; p.hasPosition && at.offset >= 0 {
			if positions == nil {
				positions = make([]Position, 0, len(c.partitions))
			}
			positions = append(positions, Position{Place: p.name, Offset: at.offset, Epoch: at.epoch})
		}
	}
	return positions
}

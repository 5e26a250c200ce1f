package consume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// errManual is the error of a CommitAt that a commit in the background would undo.
var errManual = fmt.Errorf("commit of a position without Manual: %w; set Manual", partition.Unsupported)

// A Position is what a group has committed in one partition.
type Position struct {
	Place    Place
	Offset   log.Offset // of the next record to read; -1: nothing is committed
	Epoch    log.Epoch  // of the last record read; log.NoEpoch: not known
	Metadata string     // the application's own, at most offsets.MaxMetadata bytes
}

// Committed returns what the group has committed in the given partitions, in their order.
// Without places it does so for all that are assigned. It asks the coordinator until there is an
// answer, or until ctx ends. A call-back may call it.
func (c *Consumer) Committed(ctx context.Context, places ...Place) ([]Position, error) {
	if c.member.session == nil {
		return nil, errNoGroup
	}
	if len(places) == 0 {
		if places = c.Assigned(); len(places) == 0 {
			return nil, nil
		}
	}
	for backoff := firstBackoff; ; backoff = min(2*backoff, maxBackoff) {
		positions, err := c.fetchPositions(ctx, places)
		switch {
		case err == nil || errors.Is(err, ErrNotAssigned) || errors.Is(err, partition.Denied) || errors.Is(err, partition.ReplicaDamaged):
			return positions, err
		case c.ctx.Err() != nil:
			return nil, ErrClosed
		case ctx.Err() != nil:
			return nil, fmt.Errorf("fetch what group %s has committed: %w: %w", c.cfg.Group, ctx.Err(), err)
		}
		timer := time.NewTimer(backoff)
		select {
		case <-timer.C:
		case <-ctx.Done():
		case <-c.ctx.Done():
		}
		timer.Stop()
	}
}

// fetchPositions makes one attempt. If this consumer is not a member any more, the partitions are
// lost soon, and a later attempt says so.
func (c *Consumer) fetchPositions(ctx context.Context, places []Place) ([]Position, error) {
	req := offsets.FetchRequest{Group: c.cfg.Group, Member: c.cfg.Member, Partitions: make([]partition.ID, len(places))}
	c.mu.Lock()
	for i, place := range places {
		p := c.find(place)
		if p == nil {
			c.mu.Unlock()
			return nil, &Error{place, ErrNotAssigned}
		}
		req.Partitions[i] = p.id
	}
	req.MemberEpoch = c.member.session.Epoch()
	c.mu.Unlock()
	var resp offsets.FetchResponse
	err := c.attempt(ctx, &c.patience.offsets, "fetch of committed offsets", func(ctx context.Context) (err error) {
		resp, err = c.cluster.FetchOffsets(ctx, req)
		return err
	})
	if err == nil {
		err = resp.Code.Err()
	}
	if err == nil && len(resp.Partitions) != len(places) {
		err = errMisfit
	}
	if err != nil {
		return nil, err
	}
	positions := make([]Position, len(places))
	for i, a := range resp.Partitions {
		positions[i] = Position{Place: places[i], Offset: -1, Epoch: log.NoEpoch}
		if a.Found {
			positions[i] = Position{places[i], a.Commit.Offset, a.Commit.Epoch, a.Commit.Metadata}
		}
	}
	return positions, nil
}

// CommitAt commits positions, in one request, and returns when the coordinator has confirmed them.
// The offsets may be any, also lower ones than before. It needs Config.Manual, because a commit in
// the background would replace the metadata.
func (c *Consumer) CommitAt(ctx context.Context, positions ...Position) error {
	switch {
	case c.member.session == nil:
		return errNoGroup
	case !c.cfg.Manual:
		return errManual
	case c.ctx.Err() != nil:
		return &CommitError{Group: c.cfg.Group, Err: ErrClosed}
	}
	for _, p := range positions {
		if p.Offset < 0 {
			return &Error{p.Place, fmt.Errorf("%w: offset %d", partition.OutOfRange, p.Offset)}
		}
		if len(p.Metadata) > offsets.MaxMetadata {
			return &Error{p.Place, fmt.Errorf("its metadata have %d bytes, and may have %d", len(p.Metadata), offsets.MaxMetadata)}
		}
	}
	metadata := make([]string, len(positions))
	for i, p := range positions {
		metadata[i] = p.Metadata
	}
	return c.settleWith(ctx, metadata, func() ([]claim, error) {
		claims := make([]claim, len(positions))
		for i, pos := range positions {
			p := c.find(pos.Place)
			if p == nil {
				return nil, &Error{pos.Place, ErrNotAssigned}
			}
			claims[i] = claim{p, mark{pos.Offset, pos.Epoch}}
		}
		return claims, nil
	})
}

package consume

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// locate finds out where to begin with the parts that have no place yet, until
// there are none. One runs at a time, and only while there are some.
func (c *Consumer) locate() {
	for backoff := time.Duration(0); ; backoff = min(max(2*backoff, firstBackoff), maxBackoff) {
		if !c.rest(backoff) {
			return
		}
		c.mu.Lock()
		parts := c.unlocated()
		c.locating = len(parts) > 0
		c.mu.Unlock()
		if len(parts) == 0 {
			return
		}
		if c.locateAll(parts) {
			backoff = 0
		}
		c.dispatch()
	}
}

// rest waits. False: the consumer is closed.
func (c *Consumer) rest(d time.Duration) bool {
	if d == 0 {
		return c.ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-c.ctx.Done():
		return false
	}
}

// unlocated returns the parts that have no place yet; the caller holds mu.
func (c *Consumer) unlocated() []*part {
	var parts []*part
	for _, p := range c.parts {
		if !p.located && !p.fresh && !p.revoking {
			parts = append(parts, p)
		}
	}
	return parts
}

// locateAll makes one attempt. It reports whether all went well.
func (c *Consumer) locateAll(parts []*part) bool {
	committed := make([]mark, len(parts))
	for i := range committed {
		committed[i] = unmarked
	}
	younger := make([]bool, len(parts))
	if c.member.session != nil && !c.committed(parts, committed, younger) {
		return false
	}
	external := c.cfg.External != nil
	if external && !c.external(parts, committed) {
		return false
	}
	well := true
	var begins []claim
	for i, p := range parts {
		if m := committed[i]; m.at >= 0 {
			if external {
				c.place(p, m, unmarked)
			} else {
				c.place(p, m, m)
			}
			continue
		}
		at, ok := c.beginning(p, younger[i])
		switch {
		case !ok:
			well = false
		case external || c.member.session != nil && (c.cfg.Start == Latest || c.cfg.Start == AtTime):
			begins = append(begins, claim{p, at})
		default:
			c.place(p, at, unmarked)
		}
	}
	if external {
		return c.enter(begins) && well
	}
	return c.pin(begins) && well
}

// place has a part read from at on, unless Seek was quicker.
func (c *Consumer) place(p *part, at, committed mark) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !p.gone && !p.located {
		p.start(at)
		p.progress.committed = committed
	}
}

// pin commits where the group begins, before any record is delivered, also with
// Config.Manual. Otherwise a restart before the first commit would look for the newest record
// again, and skip those that came meanwhile. It reports whether all went well.
func (c *Consumer) pin(begins []claim) bool {
	if len(begins) == 0 {
		return true
	}
	err := c.settleClaims(c.ctx, func() (open []claim, _ error) {
		for _, cl := range begins {
			if !cl.part.gone && !cl.part.located {
				open = append(open, cl)
			}
		}
		return open, nil
	})
	if err != nil {
		c.cfg.Logger.Debug("commit of the first offsets failed", "error", err)
	}
	for _, cl := range begins {
		c.mu.Lock()
		pinned := cl.part.progress.committed == cl.mark
		c.mu.Unlock()
		if pinned {
			c.place(cl.part, cl.mark, cl.mark)
		}
	}
	return err == nil
}

// committed asks the coordinator what the group has committed, and which partitions are
// younger than the group.
func (c *Consumer) committed(parts []*part, into []mark, younger []bool) bool {
	req := offsets.FetchRequest{Group: c.cfg.Group, Member: c.cfg.Member, Partitions: make([]partition.ID, len(parts))}
	for i, p := range parts {
		req.Partitions[i] = p.id
	}
	c.mu.Lock()
	req.MemberEpoch = c.member.session.Epoch()
	c.mu.Unlock()
	var resp offsets.FetchResponse
	err := c.attempt(c.ctx, &c.patience.offsets, "fetch of committed offsets", func(ctx context.Context) (err error) {
		resp, err = c.cluster.FetchOffsets(ctx, req)
		return err
	})
	if err == nil {
		err = resp.Code.Err()
	}
	if err == nil && len(resp.Partitions) != len(parts) {
		err = errMisfit
	}
	if err != nil {
		c.cfg.Logger.Debug("fetch of committed offsets failed", "error", err)
		return false
	}
	for i, a := range resp.Partitions {
		if a.Found && a.ID == parts[i].id {
			into[i] = mark{a.Commit.Offset, a.Commit.Epoch}
		}
		younger[i] = a.Younger
	}
	return true
}

// beginning returns where to begin without a commit. The earliest record is found
// by asking for offset 0: if that is gone, the answer says where the log starts.
func (c *Consumer) beginning(p *part, younger bool) (mark, bool) {
	switch c.cfg.Start {
	case Earliest:
		return mark{0, log.NoEpoch}, true
	case At:
		return mark{c.cfg.From, log.NoEpoch}, true
	case AtTime:
		at, code := c.sinceTime(c.ctx, p.id, c.cfg.Since)
		return at, code == partition.OK
	case Latest:
		if younger {
			return mark{0, log.NoEpoch}, true
		}
	}
	leaders, _ := c.cluster.Leaders([]partition.ID{p.id})
	if leaders[0].Broker == partition.NoBroker {
		return unmarked, false
	}
	var info partition.InfoResponse
	err := c.attempt(c.ctx, &c.patience.leader, "search for the newest record", func(ctx context.Context) (err error) {
		info, err = c.cluster.Info(ctx, leaders[0].Broker, partition.InfoRequest{ID: p.id})
		return err
	})
	if err != nil || info.Code != partition.OK {
		c.denied(p.id, info.Code)
		return unmarked, false
	}
	return mark{info.HighWatermark, log.NoEpoch}, true
}

// sinceTime makes one attempt to find the first record at or after a time.
func (c *Consumer) sinceTime(ctx context.Context, id partition.ID, t int64) (mark, partition.Code) {
	leaders, _ := c.cluster.Leaders([]partition.ID{id})
	if leaders[0].Broker == partition.NoBroker {
		return unmarked, partition.NotLeader
	}
	var resp partition.FindTimeResponse
	err := c.attempt(ctx, &c.patience.leader, "search for a record by time", func(ctx context.Context) (err error) {
		resp, err = c.cluster.FindTime(ctx, leaders[0].Broker, partition.FindTimeRequest{ID: id, Time: t})
		return err
	})
	if err != nil {
		return unmarked, partition.NotAvailable
	}
	c.denied(id, resp.Code)
	return mark{resp.Offset, log.NoEpoch}, resp.Code
}

// denied reports to the application that this consumer may not, or cannot, read a partition.
func (c *Consumer) denied(id partition.ID, code partition.Code) {
	if code != partition.Denied && code != partition.ReplicaDamaged {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.parts {
		if p.id == id {
			c.fault = &Error{p.place, code}
			signal(c.wake)
		}
	}
}

// SeekTime makes the first record at or after a time, in milliseconds since the Unix
// epoch, the next one of each partition that is assigned now; behind the newest one
// if there is none. It waits for leaders until ctx ends; then some partitions may
// have been moved.
func (c *Consumer) SeekTime(ctx context.Context, t int64) error {
	for _, place := range c.Assigned() {
		if err := c.seekTime(ctx, place, t); err != nil {
			return err
		}
	}
	return nil
}

func (c *Consumer) seekTime(ctx context.Context, place Place, t int64) error {
	for backoff := firstBackoff; ; backoff = min(2*backoff, maxBackoff) {
		c.mu.Lock()
		p := c.find(place)
		if p == nil || p.revoking {
			c.mu.Unlock()
			return nil // it was taken away meanwhile
		}
		id := p.id
		c.mu.Unlock()
		at, code := c.sinceTime(ctx, id, t)
		if code == partition.ReplicaDamaged {
			return &Error{place, code}
		}
		if code == partition.OK {
			if err := c.Seek(place, at.at); !errors.Is(err, ErrNotAssigned) {
				return err
			}
			return nil
		}
		if !c.rest(backoff) {
			return ErrClosed
		}
		if ctx.Err() != nil {
			return &Error{place, context.Cause(ctx)}
		}
	}
}

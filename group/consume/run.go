package consume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// run is the consumer's one lasting goroutine: it watches the time and the
// metadata, and starts what is due.
func (c *Consumer) run() {
	if c.member.session == nil {
		c.running.Go(c.resolve)
	}
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for all := true; c.ctx.Err() == nil; {
		now := time.Now()
		c.beat(now)
		if all {
			c.background(now)
			c.dispatch()
		} else {
			c.request()
		}
		next, lookAt, changed := c.agenda(now)
		timer.Reset(max(time.Until(lookAt), 1)) // one that has run out when it is set is no wait
		all = true
		select {
		case <-timer.C:
			all = !time.Now().Before(next)
		case <-c.more:
			all = false
		case <-c.kick:
		case <-changed:
		case <-c.ctx.Done():
		}
	}
}

// beat tells the session the time, if it waits for that.
func (c *Consumer) beat(now time.Time) {
	if c.member.session == nil {
		return
	}
	c.mu.Lock()
	due := !c.member.over && (!c.member.begun || !c.member.tickAt.IsZero() && !now.Before(c.member.tickAt))
	c.member.begun = true
	c.mu.Unlock()
	if due {
		c.step(group.Tick{})
	}
}

// background starts what may take a while.
func (c *Consumer) background(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.locating && len(c.unlocated()) > 0 {
		c.locating = true
		c.running.Go(c.locate)
	}
	m := &c.member
	if m.session == nil || c.cfg.Manual || m.committing || c.closing || now.Before(m.commitAt) {
		return
	}
	m.commitAt = now.Add(c.cfg.CommitInterval)
	if len(c.due(nil)) == 0 {
		return
	}
	m.committing = true
	ctx, cancel := context.WithCancel(c.ctx)
	m.background = cancel
	c.running.Go(func() {
		defer cancel()
		if err := c.commitDue(ctx, nil); err != nil && ctx.Err() == nil {
			c.cfg.Logger.Debug("background commit failed", "error", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.member.committing = false
		signal(c.kick)
	})
}

// agenda returns when run must look again at all parts, and when at those that are due, at the
// latest. The channel is closed when the metadata has changed.
func (c *Consumer) agenda(now time.Time) (next, lookAt time.Time, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next = now.Add(time.Hour)
	soonest := func(at time.Time) {
		if !at.IsZero() && at.Before(next) {
			next = at
		}
	}
	if m := &c.member; m.session != nil {
		if !m.over {
			soonest(m.tickAt)
		}
		if !c.cfg.Manual && !m.committing && !c.closing {
			soonest(m.commitAt)
		}
	}
	soonest(c.fetching.retryAt)
	lookAt = next
	if at := c.fetching.lookAt; now.Before(at) && at.Before(next) {
		lookAt = at
	}
	return next, lookAt, c.fetching.changed
}

// resolve finds the partitions that are read without a group. It waits for those that do not
// exist yet, and follows a topic that is deleted and created again.
func (c *Consumer) resolve() {
	names := slices.Clone(c.cfg.Topics)
	for _, place := range c.cfg.Partitions {
		names = append(names, place.Topic)
	}
	warned := make(map[Place]bool)
	for {
		topics, changed := c.cluster.Topics(names)
		for i, place := range c.cfg.Partitions {
			if n := topics[len(c.cfg.Topics)+i].Partitions; n > 0 && int(place.Partition) >= n && !warned[place] {
				warned[place] = true
				c.cfg.Logger.Warn("partition not found; its consumer waits until it is added", "topic", place.Topic, "partition", place.Partition, "partitions", n)
			}
		}
		c.mu.Lock()
		parts := make(map[Place]*part, len(c.parts))
		for _, p := range c.parts {
			parts[p.place] = p
		}
		for i, t := range topics {
			if i < len(c.cfg.Topics) {
				c.followAll(parts, t)
			} else {
				c.follow(parts, t, c.cfg.Partitions[i-len(c.cfg.Topics)])
			}
		}
		c.mu.Unlock()
		signal(c.kick)
		select {
		case <-changed:
		case <-c.ctx.Done():
			return
		}
	}
}

// follow begins to read a partition, if it exists and is not read yet. The caller holds mu.
func (c *Consumer) follow(parts map[Place]*part, t Topic, place Place) {
	switch old := parts[place]; {
	case int(place.Partition) >= t.Partitions: // it does not exist now
	case old == nil:
		parts[place] = c.adopt(place, idOf(t, place.Partition))
	case old.id.Topic != t.ID:
		parts[place] = c.replace(old, idOf(t, place.Partition))
	}
}

// followAll follows all partitions of a topic. Those that are added later are read from their first
// record, also with the Start Latest. The caller holds mu.
func (c *Consumer) followAll(parts map[Place]*part, t Topic) {
	known := parts[Place{t.Name, 0}] != nil
	for n := range partition.PartitionID(t.Partitions) {
		place := Place{t.Name, n}
		added := known && parts[place] == nil
		c.follow(parts, t, place)
		if added && c.cfg.Start == Latest {
			parts[place].start(mark{0, log.NoEpoch})
		}
	}
}

// replace goes on with the new partition of a topic that was deleted and created again, from
// its start. A reader that began at an offset gets an error instead, because its offset
// belongs to the old topic. replace returns the part that has the place now. The caller holds mu.
func (c *Consumer) replace(old *part, id partition.ID) *part {
	if c.cfg.Start == At {
		if !old.gone {
			c.fault = &Error{old.place, fmt.Errorf("%w any more; another one with its name was created, whose offsets begin anew", partition.UnknownTopic)}
			old.gone = true
			signal(c.wake)
		}
		return old
	}
	c.cfg.Logger.Warn("topic deleted and created again; the new one is read from its start", "topic", old.place.Topic, "partition", old.place.Partition)
	c.discard([]*part{old})
	p := c.adopt(old.place, id)
	p.paused = old.paused
	p.start(mark{0, log.NoEpoch})
	return p
}

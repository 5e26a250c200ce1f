package replicatest

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// scrubPace is how often a process reads all that it holds.
const scrubPace = 2 * time.Second

// ail notes that the disk has lost some of what the log holds.
func (c *copyOf) ail(err error) {
	if c.Lost.Load() || !c.Health.MarkDamaged(err) {
		return
	}
	c.p.w.note("damaged", c.p.id, int64(c.ID.Partition), 0)
	c.p.w.tell("broker %d: %s: %v", c.p.id, c.mirror.part.name, err)
	c.p.w.watch.ails(c, err)
	c.p.lookAgain(c.ID)
}

// report deals with an error of the disk that keeps records from being removed.
func (c *copyOf) report(err error) {
	switch {
	case errors.Is(err, log.ErrFailed), err != nil && c.p.down(err):
		c.p.Offline(err)
	case errors.Is(err, log.ErrCorrupt):
		c.ail(err)
	}
}

// scrub reads all that is flushed, past what is in memory.
func (p *process) scrub() {
	buf := make([]byte, 4<<10)
	for _, c := range slices.Clone(p.copies) {
		if c.scrub(buf); p.dead {
			return
		}
	}
	p.w.at(scrubPace, p.b, disk, "scrub", p.scrub)
}

func (c *copyOf) scrub(buf []byte) {
	if c.Lost.Load() {
		return
	}
	whole, sound, err := c.Scrub(buf, func() error { return nil })
	if err != nil && c.p.down(err) {
		c.p.Offline(err)
	}
	if whole {
		c.p.w.watch.scrubbed(c)
	}
	if sound {
		c.p.lookAgain(c.ID)
	}
}

// Announce tells the controller that a copy must be rebuilt, unless it is being told already.
func (p *process) Announce(id partition.ID, spoke log.Epoch) {
	m, ok := p.life.Discard(id, spoke)
	if !ok {
		return
	}
	p.w.note("announce", p.id, int64(id.Partition), int64(spoke))
	p.request("discard", 2*callTime, m, func(v any, err error) {
		got, ok := v.(replica.DiscardAnswer)
		p.life.Discarded(id, err != nil || !ok || got.Code != partition.OK)
	})
}

// lookAgain has the role of one copy looked at again.
func (p *process) lookAgain(id partition.ID) {
	p.agenda.Mark(id)
	p.moved()
}

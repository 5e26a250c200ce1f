package replicatest

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// look checks what the last event has changed.
func (o *observer) look() {
	for len(o.touched) > 0 && o.w.err == nil {
		list := o.touched
		o.touched = nil
		for _, c := range list {
			c.touched = false
			o.lookAt(c)
		}
	}
	for i, p := range o.order {
		if p.dirty && o.w.err == nil {
			p.dirty = false
			o.members(o.ids[i], p)
		}
	}
}

// outdated reports whether a copy does not know yet that another history counts since an
// unclean election: what it hears and tells is of the one before, and so is its high
// watermark until it has heard of another.
func (c *copyOf) outdated(p *part) bool {
	return p.since > 0 && c.heard < p.since
}

// lookAt checks one copy (I1, I5, I8), and takes note of what it has committed.
func (o *observer) lookAt(c *copyOf) {
	m := c.mirror
	if c.p.dead || m == nil || c.p.b.mirrors[c.ID] != m {
		return
	}
	p := m.part
	p.dirty = !p.gone
	start, end := c.Log.Start(), c.Log.End()
	m.flushed = c.Log.Flushed()
	if m.end() != end || m.start != start {
		o.w.fail("mirror", "broker %d: %s is [%d, %d), and should be [%d, %d)", c.p.id, p.name, start, end, m.start, m.end())
		return
	}
	if start > c.HighWatermark() || c.HighWatermark() > end || c.Log.Flushed() > end {
		o.w.fail("I8", "broker %d: %s has start %d, high watermark %d, flushed %d, end %d", c.p.id, p.name, start, c.HighWatermark(), c.Log.Flushed(), end)
	}
	switch {
	case c.Leader != nil:
		o.sound(c.Leader.Check())
	case c.Follower != nil:
		o.sound(c.Follower.Check())
	}
	if p.gone {
		return
	}
	if m.lineage != p.lineage || c.outdated(p) {
		return // it may be of a history that was given up, until it has been compared
	}
	if c.Leader != nil {
		o.lookAtLeader(c, p)
	}
	if c.HighWatermark() > p.hw {
		o.w.fail("I8", "broker %d takes %s for committed up to %d; it is up to %d", c.p.id, p.name, c.HighWatermark(), p.hw)
	}
	if to := m.matchedTo(); to < c.HighWatermark() {
		rule := "I5"
		if c.Leader != nil {
			rule = "I1"
		}
		o.w.fail(rule, "broker %d holds %s below its high watermark %d other than committed: %s", c.p.id, p.name, c.HighWatermark(), m.parts())
	}
}

// sound takes what a machine says of itself.
func (o *observer) sound(err error) {
	if err != nil {
		o.w.fail("R", "%v", err)
	}
}

func (o *observer) lookAtLeader(c *copyOf, p *part) {
	high := c.Leader.HighWatermark()
	if high < c.led || high != c.HighWatermark() {
		o.w.fail("I8", "broker %d leads %s: its high watermark goes from %d to %d", c.p.id, p.name, c.led, high)
	}
	c.led = high
	if s := max(c.Log.Start(), min(c.Log.FirstLive(), high)); s > p.start {
		if s > high {
			o.w.fail("I14", "broker %d removes %s up to %d, above the high watermark %d", c.p.id, p.name, s, high)
		}
		p.start = s
	}
	if high <= p.hw {
		return
	}
	m := c.mirror
	if m.start > p.hw {
		o.w.fail("I14", "broker %d leads %s from %d on, and it was committed up to %d", c.p.id, p.name, m.start, p.hw)
		return
	}
	if to := m.matchedTo(); to < p.hw {
		o.w.fail("I1", "broker %d leads %s in epoch %d and commits up to %d without all that was committed up to %d: %s",
			c.p.id, p.name, c.Leader.Epoch(), high, p.hw, m.parts())
		return
	}
	o.commit(p, m, high)
}

// commit notes what is committed from now on.
func (o *observer) commit(p *part, m *mirror, high log.Offset) {
	for i := m.matched; i < len(m.marks) && m.marks[i].next <= high; i++ {
		k := m.marks[i]
		if k.next <= p.hw {
			continue
		}
		o.once(p, m, k)
		p.sums[k.sum] = k.first
		p.committed = append(p.committed, k)
		p.hw = k.next
		if p.compacts {
			p.supersede(k)
		}
		o.counts.Committed++
	}
	if p.hw != high {
		o.w.fail("I8", "high watermark %d of %s lies within a batch, behind %d", high, p.name, p.hw)
	}
}

// once holds a batch that is committed now against what was sent (I16, I17).
func (o *observer) once(p *part, m *mirror, k batchMark) {
	op := p.ops[k.sum]
	if op == nil {
		o.w.fail("I16", "nobody has sent the batch that is committed at %d of %s", k.first, p.name)
		return
	}
	if op.outcome == refused {
		o.w.fail("I16", "the batch committed at %d of %s was refused: %v", k.first, p.name, op.code)
	}
	for _, sum := range op.sums {
		if at, twice := p.sums[sum]; twice && at >= m.began {
			o.w.fail("I17", "the batch at %d of %s is also committed at %d", at, p.name, k.first)
		}
	}
	if last := p.serials[op.stream]; op.stream.c.repeats && op.serial < last {
		o.w.fail("I17", "batch %d of a client is committed at %d of %s, behind its batch %d", op.serial, k.first, p.name, last)
	}
	p.serials[op.stream] = op.serial
	if op.committed == 0 {
		op.committed = o.w.now
	}
}

// hears sees a leader hear of a follower, from a fetch that may come late. It must not take
// the follower to hold more than it does (I9), if it has heard of its present life: what an
// earlier one held, or a log that has been cut since, proves nothing by then.
func (o *observer) hears(c *copyOf, from partition.BrokerID, n replica.FetchNumber) {
	if !n.Before(c.newest[from]) {
		c.newest[from] = n
	}
	if st, ok := o.table.Partition(c.ID); !ok || st.Epoch != c.Leader.Epoch() {
		return // it leads no more, and others have been told so
	}
	b, p := o.w.broker(from), c.mirror.part
	m := b.mirrors[c.ID]
	if b.p == nil || b.p.life.Epoch() != c.newest[from].Broker || m == nil || m.damaged || m.lineage != p.lineage {
		return
	}
	held := m.end()
	if p.synced {
		held = m.flushed
	}
	for _, f := range c.Leader.Followers() {
		if f.ID == from && f.Ack > held {
			o.w.fail("I9", "broker %d leads %s and takes broker %d to hold it up to %d, of which it has heard in its life %d: it holds up to %d, flushed %d",
				c.p.id, p.name, from, f.Ack, b.p.life.Epoch(), m.end(), m.flushed)
		}
	}
}

// members checks the replicas that may be elected (I2, I3, I10), and that the leader counts on
// all of them (I4).
func (o *observer) members(id partition.ID, p *part) {
	st, ok := o.table.Partition(id)
	if !ok {
		return
	}
	electable := slices.Concat(st.ISR, st.ELR)
	for _, b := range electable {
		if why := o.incomplete(o.w.broker(b), id, p); why != "" {
			rule := "I3"
			if b == st.Leader {
				rule = "I2"
			}
			o.w.fail(rule, "broker %d may lead %s: %+v, which is committed up to %d: %s", b, p.name, *st, p.hw, why)
			return
		}
	}
	if st.Leader == partition.NoBroker {
		return
	}
	q := o.w.broker(st.Leader).p
	if q == nil {
		return
	}
	c := q.copy(id)
	if c == nil || c.Leader == nil || c.Leader.Epoch() != st.Epoch || len(c.Leader.ISR()) < o.table.MinISR(id) {
		return
	}
	maximal := c.Leader.MaximalISR()
	for _, b := range electable {
		if !slices.Contains(maximal, b) {
			o.w.fail("I4", "broker %d leads %s and counts on %v; %d may be elected: %+v", st.Leader, p.name, maximal, b, *st)
		}
	}
}

// incomplete says what a broker lacks of what is committed; "" is nothing that counts.
func (o *observer) incomplete(b *broker, id partition.ID, p *part) string {
	m := b.mirrors[id]
	switch {
	case m == nil && p.hw == 0:
		return ""
	case m == nil:
		if at, _ := o.table.Broker(b.id); b.directory == (partition.UUID{}) || b.directory != at.Directory {
			return "" // its disk was replaced; the others learn that when it registers
		}
		return "it has no copy"
	case o.w.rollback.isOld(b, p):
		return "" // see checkOldElection
	case m.lost:
		return "" // likewise
	case m.damaged:
		return "it is damaged, and that was said when it registered"
	}
	held := m.end()
	if p.synced {
		held = m.flushed
	}
	switch to := m.matchedTo(); {
	case held < p.hw:
		return fmt.Sprintf("it holds up to %d, flushed %d", m.end(), m.flushed)
	case to < p.hw:
		return m.parts()
	}
	return ""
}

// acks sees an acks=all producer be told that all is well (I9).
func (o *observer) acks(c *copyOf, first, end log.Offset) {
	o.lookAt(c)
	p := c.mirror.part
	if o.w.err != nil || p.gone || c.Leader != nil && c.Leader.Epoch() < p.since {
		return
	}
	if end > p.hw {
		o.w.fail("I9", "broker %d acknowledges %s up to %d; it is committed up to %d", c.p.id, p.name, end, p.hw)
		return
	}
	st, _ := o.table.Partition(c.ID)
	holders := 0
	for _, b := range st.Replicas {
		// A disk that was replaced, or broke, may have held it; so may a page cache that the
		// power took before anybody could know.
		at := o.w.broker(b)
		holds := func(m *mirror) bool { return m.matchedTo() >= end && (!p.synced || m.flushed >= end) }
		m := at.mirrors[c.ID]
		holders += b2i(m != nil && holds(m) || slices.ContainsFunc(at.former[c.ID], func(m *mirror) bool { return m.counts(c) && holds(m) }))
	}
	if holders < o.table.MinISR(c.ID) {
		held := ""
		for _, b := range st.Replicas {
			if m := o.w.broker(b).mirrors[c.ID]; m != nil {
				held += fmt.Sprintf("; broker %d to %d, flushed %d, alike to %d", b, m.end(), m.flushed, m.matchedTo())
			}
		}
		o.w.fail("I9", "broker %d acknowledges %s from %d to %d; %d copies hold it%s", c.p.id, p.name, first, end, holders, held)
	}
}

package replicatest

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// checkChanges checks the replicas and partitions that the last event has changed.
func (o *observer) checkChanges() {
	for len(o.changedReplicas) > 0 && o.w.err == nil {
		list := o.changedReplicas
		o.changedReplicas = nil
		for _, c := range list {
			c.checkPending = false
			o.checkReplica(c)
		}
	}
	for i, p := range o.livePartitions {
		if p.dirty && o.w.err == nil {
			p.dirty = false
			o.checkElectableReplicas(o.liveIDs[i], p)
		}
	}
}

// hasStaleWatermark reports whether the replica's high watermark predates the partition's latest
// lossy election. Such a replica may still be sending and receiving records of the abandoned
// history.
func (c *simReplica) hasStaleWatermark(p *partitionModel) bool {
	return p.lossyEpoch > 0 && c.watermarkEpoch < p.lossyEpoch
}

// checkReplica checks the invariants of one replica (I1, I5, I8). For a leader, it also records
// newly committed batches.
func (o *observer) checkReplica(c *simReplica) {
	m := c.model
	if c.p.dead || m == nil || c.p.b.models[c.ID] != m {
		return
	}
	p := m.partition
	p.dirty = !p.deleted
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
		o.reportSelfCheck(c.Leader.Check())
	case c.Follower != nil:
		o.reportSelfCheck(c.Follower.Check())
	}
	if p.deleted {
		return
	}
	if m.lineage != p.lineage || c.hasStaleWatermark(p) {
		return // the replica may hold an abandoned history until the leader has compared its log
	}
	if c.Leader != nil {
		o.checkLeader(c, p)
	}
	if c.HighWatermark() > p.highWatermark {
		o.w.fail("I8", "broker %d takes %s for committed up to %d; it is up to %d", c.p.id, p.name, c.HighWatermark(), p.highWatermark)
	}
	if to := m.matchedEnd(); to < c.HighWatermark() {
		rule := "I5"
		if c.Leader != nil {
			rule = "I1"
		}
		o.w.fail(rule, "broker %d holds %s below its high watermark %d other than committed: %s", c.p.id, p.name, c.HighWatermark(), m.describeDivergence())
	}
}

// reportSelfCheck fails the run if a state machine's own invariant check returned an error.
func (o *observer) reportSelfCheck(err error) {
	if err != nil {
		o.w.fail("R", "%v", err)
	}
}

// checkLeader checks a leader's high watermark and log start (I1, I8, I14), and extends the
// committed history to its high watermark.
func (o *observer) checkLeader(c *simReplica, p *partitionModel) {
	high := c.Leader.HighWatermark()
	if high < c.leaderWatermark || high != c.HighWatermark() {
		o.w.fail("I8", "broker %d leads %s: its high watermark goes from %d to %d", c.p.id, p.name, c.leaderWatermark, high)
	}
	c.leaderWatermark = high
	if s := max(c.Log.Start(), min(c.Log.FirstLive(), high)); s > p.logStart {
		if s > high {
			o.w.fail("I14", "broker %d removes %s up to %d, above the high watermark %d", c.p.id, p.name, s, high)
		}
		p.logStart = s
	}
	if high <= p.highWatermark {
		return
	}
	m := c.model
	if m.start > p.highWatermark {
		o.w.fail("I14", "broker %d leads %s from %d on, and it was committed up to %d", c.p.id, p.name, m.start, p.highWatermark)
		return
	}
	if to := m.matchedEnd(); to < p.highWatermark {
		o.w.fail("I1", "broker %d leads %s in epoch %d and commits up to %d without all that was committed up to %d: %s",
			c.p.id, p.name, c.Leader.Epoch(), high, p.highWatermark, m.describeDivergence())
		return
	}
	o.recordCommitted(p, m, high)
}

// recordCommitted adds the leader's batches below high to the partition's committed history.
func (o *observer) recordCommitted(p *partitionModel, m *replicaModel, high log.Offset) {
	for i := m.matched; i < len(m.batches) && m.batches[i].next <= high; i++ {
		k := m.batches[i]
		if k.next <= p.highWatermark {
			continue
		}
		o.checkCommittedBatch(p, m, k)
		p.committedOffsets[k.checksum] = k.first
		p.committed = append(p.committed, k)
		p.highWatermark = k.next
		if p.compacted {
			p.updateLatest(k)
		}
		o.counts.Committed++
	}
	if p.highWatermark != high {
		o.w.fail("I8", "high watermark %d of %s lies within a batch, behind %d", high, p.name, p.highWatermark)
	}
}

// checkCommittedBatch checks a newly committed batch. A client must have sent it, it must not have
// been rejected, and it must be neither a duplicate nor out of order (I16, I17).
func (o *observer) checkCommittedBatch(p *partitionModel, m *replicaModel, k batchInfo) {
	sent := p.sentBatches[k.checksum]
	if sent == nil {
		o.w.fail("I16", "nobody has sent the batch that is committed at %d of %s", k.first, p.name)
		return
	}
	if sent.outcome == outcomeRejected {
		o.w.fail("I16", "the batch committed at %d of %s was refused: %v", k.first, p.name, sent.code)
	}
	for _, sum := range sent.checksums {
		if at, duplicate := p.committedOffsets[sum]; duplicate && at >= m.resetOffset {
			o.w.fail("I17", "the batch at %d of %s is also committed at %d", at, p.name, k.first)
		}
	}
	if last := p.lastSerials[sent.stream]; sent.stream.c.idempotent && sent.serial < last {
		o.w.fail("I17", "batch %d of a client is committed at %d of %s, behind its batch %d", sent.serial, k.first, p.name, last)
	}
	p.lastSerials[sent.stream] = sent.serial
	if sent.committedAt == 0 {
		sent.committedAt = o.w.now
	}
}

// onFollowerFetch is called after a leader has processed a fetch, which may be a delayed one. It
// checks that the leader does not credit the follower with more records than the follower holds
// (I9). The check applies once the leader has received a fetch from the follower's current
// incarnation. From then on, acks from an earlier incarnation or from before a truncation must not
// count.
func (o *observer) onFollowerFetch(c *simReplica, from partition.BrokerID, n replica.FetchNumber) {
	if !n.Before(c.latestFetch[from]) {
		c.latestFetch[from] = n
	}
	if st, ok := o.table.Partition(c.ID); !ok || st.Epoch != c.Leader.Epoch() {
		return // the leader has been deposed, and its followers may already know that
	}
	b, p := o.w.broker(from), c.model.partition
	m := b.models[c.ID]
	if b.p == nil || b.p.member.Epoch() != c.latestFetch[from].Broker || m == nil || m.openFailed || m.lineage != p.lineage {
		return
	}
	held := m.end()
	if p.synced {
		held = m.flushed
	}
	for _, f := range c.Leader.Followers() {
		if f.ID == from && f.Ack > held {
			o.w.fail("I9", "broker %d leads %s and takes broker %d to hold it up to %d, of which it has heard in its life %d: it holds up to %d, flushed %d",
				c.p.id, p.name, from, f.Ack, b.p.member.Epoch(), m.end(), m.flushed)
		}
	}
}

// checkElectableReplicas checks that all members of the ISR and ELR hold every committed record
// (I2, I3, I10), and that the leader's maximal ISR includes all of them (I4).
func (o *observer) checkElectableReplicas(id partition.ID, p *partitionModel) {
	st, ok := o.table.Partition(id)
	if !ok {
		return
	}
	electable := slices.Concat(st.ISR, st.ELR)
	for _, b := range electable {
		if reason := o.incompleteReason(o.w.broker(b), id, p); reason != "" {
			rule := "I3"
			if b == st.Leader {
				rule = "I2"
			}
			o.w.fail(rule, "broker %d may lead %s: %+v, which is committed up to %d: %s", b, p.name, *st, p.highWatermark, reason)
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
	c := q.findReplica(id)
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

// incompleteReason explains why a broker's replica lacks committed records. It returns "" if the
// replica is complete, or if the controller cannot know of the loss yet.
func (o *observer) incompleteReason(b *broker, id partition.ID, p *partitionModel) string {
	m := b.models[id]
	switch {
	case m == nil && p.highWatermark == 0:
		return ""
	case m == nil:
		if at, _ := o.table.Broker(b.id); b.directory == (partition.UUID{}) || b.directory != at.Directory {
			return "" // the disk was replaced, which the controller learns when the broker registers
		}
		return "it has no copy"
	case o.w.rollback.isStale(b, p):
		return "" // checkElectionAfterRollback covers this case
	case m.unreportedLoss:
		return "" // the controller learns of the loss when the broker registers
	case m.openFailed:
		return "it is damaged, and that was said when it registered"
	}
	held := m.end()
	if p.synced {
		held = m.flushed
	}
	switch to := m.matchedEnd(); {
	case held < p.highWatermark:
		return fmt.Sprintf("it holds up to %d, flushed %d", m.end(), m.flushed)
	case to < p.highWatermark:
		return m.describeDivergence()
	}
	return ""
}

// checkAck is called when a leader acknowledges an acks=all batch. The batch must be committed, and
// held by at least MinISR replicas (I9).
func (o *observer) checkAck(c *simReplica, first, end log.Offset) {
	o.checkReplica(c)
	p := c.model.partition
	if o.w.err != nil || p.deleted || c.Leader != nil && c.Leader.Epoch() < p.lossyEpoch {
		return
	}
	if end > p.highWatermark {
		o.w.fail("I9", "broker %d acknowledges %s up to %d; it is committed up to %d", c.p.id, p.name, end, p.highWatermark)
		return
	}
	st, _ := o.table.Partition(c.ID)
	holders := 0
	for _, b := range st.Replicas {
		// A replica that held the batch still counts if a disk replacement, corruption or power
		// failure has destroyed it without the leader's knowledge.
		at := o.w.broker(b)
		holds := func(m *replicaModel) bool { return m.matchedEnd() >= end && (!p.synced || m.flushed >= end) }
		m := at.models[c.ID]
		holders += boolToInt(m != nil && holds(m) || slices.ContainsFunc(at.retiredModels[c.ID], func(m *replicaModel) bool { return m.stillCountsFor(c) && holds(m) }))
	}
	if holders < o.table.MinISR(c.ID) {
		held := ""
		for _, b := range st.Replicas {
			if m := o.w.broker(b).models[c.ID]; m != nil {
				held += fmt.Sprintf("; broker %d to %d, flushed %d, alike to %d", b, m.end(), m.flushed, m.matchedEnd())
			}
		}
		o.w.fail("I9", "broker %d acknowledges %s from %d to %d; %d copies hold it%s", c.p.id, p.name, first, end, holders, held)
	}
}

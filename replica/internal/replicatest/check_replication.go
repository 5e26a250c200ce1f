package replicatest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// checkChangedReplicas checks the replicas and partitions that the last event has changed.
func (o *invariantChecker) checkChangedReplicas() {
	for len(o.changedReplicas) > 0 && o.w.err == nil {
		list := o.changedReplicas
		o.changedReplicas = nil
		for _, c := range list {
			c.invariantCheckPending = false
			o.checkReplica(c)
		}
	}
	for i, p := range o.livePartitions {
		if p.needsInvariantCheck && o.w.err == nil {
			p.needsInvariantCheck = false
			o.checkElectableReplicas(o.livePartitionIDs[i], p)
		}
	}
}

// hasStaleHighWatermark reports whether the replica's high watermark predates the partition's
// latest lossy election. Such a replica may still be sending and receiving records of the abandoned
// history.
func (c *simReplica) hasStaleHighWatermark(p *partitionModel) bool {
	return p.lastDataLossEpoch > 0 && c.highWatermarkEpoch < p.lastDataLossEpoch
}

// checkReplica checks the invariants of one replica (I1, I5, I8). For a leader, it also records
// newly committed batches.
func (o *invariantChecker) checkReplica(c *simReplica) {
	m := c.model
	if c.p.dead || m == nil || c.p.broker.replicaModels[c.ID] != m {
		return
	}
	p := m.partition
	p.needsInvariantCheck = !p.deleted
	start, end := c.Log.Start(), c.Log.End()
	m.flushedOffset = c.Log.Flushed()
	if m.logEnd() != end || m.logStart != start {
		o.w.reportViolation("mirror", "broker %d: %s is [%d, %d), and should be [%d, %d)", c.p.id, p.name, start, end, m.logStart, m.logEnd())
		return
	}
	if start > c.HighWatermark() || c.HighWatermark() > end || c.Log.Flushed() > end {
		o.w.reportViolation("I8", "broker %d: %s has start %d, high watermark %d, flushed %d, end %d", c.p.id, p.name, start, c.HighWatermark(), c.Log.Flushed(), end)
	}
	switch {
	case c.Leader != nil:
		o.failOnStateMachineError(c.Leader.Check())
	case c.Follower != nil:
		o.failOnStateMachineError(c.Follower.Check())
	}
	if p.deleted {
		return
	}
	if m.historyVersion != p.historyVersion || c.hasStaleHighWatermark(p) {
		return // the replica may hold an abandoned history until the leader has compared its log
	}
	if c.Leader != nil {
		o.checkLeader(c, p)
		p.checkStableOffset("the log start", p.logStart)
	}
	if c.HighWatermark() > p.highWatermark {
		o.w.reportViolation("I8", "broker %d takes %s for committed up to %d; it is up to %d", c.p.id, p.name, c.HighWatermark(), p.highWatermark)
	}
	if to := m.committedPrefixEnd(); to < c.HighWatermark() {
		rule := "I5"
		if c.Leader != nil {
			rule = "I1"
		}
		o.w.reportViolation(rule, "broker %d holds %s below its high watermark %d other than committed: %s", c.p.id, p.name, c.HighWatermark(), m.describeDivergence())
	}
}

// failOnStateMachineError fails the run if a state machine's own invariant check returned an error.
func (o *invariantChecker) failOnStateMachineError(err error) {
	if err != nil {
		o.w.reportViolation("R", "%v", err)
	}
}

// checkLeader checks a leader's high watermark and log start (I1, I8, I14), and extends the
// committed history to its high watermark.
func (o *invariantChecker) checkLeader(c *simReplica, p *partitionModel) {
	high := c.Leader.HighWatermark()
	if high < c.maxHighWatermarkAsLeader || high != c.HighWatermark() {
		o.w.reportViolation("I8", "broker %d leads %s: its high watermark goes from %d to %d", c.p.id, p.name, c.maxHighWatermarkAsLeader, high)
	}
	c.maxHighWatermarkAsLeader = high
	if s := max(c.Log.Start(), min(c.Log.FirstUndeletedOffset(), high)); s > p.logStart {
		if s > high {
			o.w.reportViolation("I14", "broker %d removes %s up to %d, above the high watermark %d", c.p.id, p.name, s, high)
		}
		p.logStart = s
	}
	if high <= p.highWatermark {
		return
	}
	m := c.model
	if m.logStart > p.highWatermark {
		o.w.reportViolation("I14", "broker %d leads %s from %d on, and it was committed up to %d", c.p.id, p.name, m.logStart, p.highWatermark)
		return
	}
	if to := m.committedPrefixEnd(); to < p.highWatermark {
		o.w.reportViolation("I1", "broker %d leads %s in epoch %d and commits up to %d without all that was committed up to %d: %s",
			c.p.id, p.name, c.Leader.Epoch(), high, p.highWatermark, m.describeDivergence())
		return
	}
	o.recordCommittedBatches(p, m, high)
}

// recordCommittedBatches adds the leader's batches below high to the partition's committed history.
func (o *invariantChecker) recordCommittedBatches(p *partitionModel, m *replicaModel, high log.Offset) {
	for i := m.committedPrefixLen; i < len(m.batches) && m.batches[i].nextOffset <= high; i++ {
		k := m.batches[i]
		if k.nextOffset <= p.highWatermark {
			continue
		}
		o.checkCommittedBatch(p, m, k)
		p.committedOffsetByChecksum[k.checksum] = k.firstOffset
		p.committedBatches = append(p.committedBatches, k)
		p.highWatermark = k.nextOffset
		for _, decided := range p.applyCommittedBatch(k) {
			o.onBatchDecided(p, decided)
		}
		o.counts.Committed++
	}
	if p.highWatermark != high {
		o.w.reportViolation("I8", "high watermark %d of %s lies within a batch, behind %d", high, p.name, p.highWatermark)
	}
}

// checkCommittedBatch checks a newly committed batch. A client must have sent it, it must not have
// been rejected, and it must be neither a duplicate nor out of order (I16, I17, I41).
func (o *invariantChecker) checkCommittedBatch(p *partitionModel, m *replicaModel, k batchInfo) {
	sent := p.sentBatches[k.checksum]
	if sent == nil {
		o.w.reportViolation("I16", "nobody has sent the batch that is committed at %d of %s", k.firstOffset, p.name)
		return
	}
	if sent.committedAt == 0 {
		sent.committedAt = o.w.now
	}
	if sent.expectedEnd != nil && *sent.expectedEnd != k.firstOffset {
		o.w.reportViolation("I41", "a conditional batch for offset %d of %s is committed at %d", *sent.expectedEnd, p.name, k.firstOffset)
	}
	if sent.outcome == outcomeRejected {
		o.w.reportViolation("I16", "the batch committed at %d of %s was refused: %v", k.firstOffset, p.name, sent.code)
	}
	if sent.stream == nil {
		return
	}
	for _, sum := range sent.checksums {
		if at, duplicate := p.committedOffsetByChecksum[sum]; duplicate && at >= m.resetOffset {
			o.w.reportViolation("I17", "the batch at %d of %s is also committed at %d", at, p.name, k.firstOffset)
		}
	}
	// No Join stops a late batch of an earlier identity if that was deferred. It opens an orphan, which I21 covers.
	if x := sent.transaction; x != nil && x.session.defersJoins && sent.indexInStream < sent.stream.firstOfIdentity && sent.outcome == outcomeUnknown {
		return
	}
	if last := p.lastCommittedIndexByStream[sent.stream]; sent.stream.client.idempotent && sent.indexInStream < last {
		o.w.reportViolation("I17", "batch %d of a client is committed at %d of %s, behind its batch %d", sent.indexInStream, k.firstOffset, p.name, last)
	}
	p.lastCommittedIndexByStream[sent.stream] = sent.indexInStream
}

// onFollowerFetch is called after a leader has processed a fetch, which may be a delayed one. It
// checks that the leader does not credit the follower with more records than the follower holds
// (I9). The check applies once the leader has received a fetch from the follower's current
// incarnation. From then on, acks from an earlier incarnation or from before a truncation must not
// count.
func (o *invariantChecker) onFollowerFetch(c *simReplica, from partition.BrokerID, n replica.FetchNumber) {
	if !n.Before(c.latestFetchByFollower[from]) {
		c.latestFetchByFollower[from] = n
	}
	if st, ok := o.metadata.Partition(c.ID); !ok || st.Epoch != c.Leader.Epoch() {
		return // the leader has been deposed, and its followers may already know that
	}
	b, p := o.w.broker(from), c.model.partition
	m := b.replicaModels[c.ID]
	if b.p == nil || b.p.membership.Epoch() != c.latestFetchByFollower[from].Broker || m == nil || m.openFailed || m.historyVersion != p.historyVersion {
		return
	}
	held := m.logEnd()
	if p.syncsBeforeAck {
		held = m.flushedOffset
	}
	for _, f := range c.Leader.Followers() {
		if f.ID == from && f.Ack > held {
			o.w.reportViolation("I9", "broker %d leads %s and takes broker %d to hold it up to %d, of which it has heard in its life %d: it holds up to %d, flushed %d",
				c.p.id, p.name, from, f.Ack, b.p.membership.Epoch(), m.logEnd(), m.flushedOffset)
		}
	}
}

// checkElectableReplicas checks that all members of the ISR and ELR hold every committed record
// (I2, I3, I10), and that the leader's maximal ISR includes all of them (I4).
func (o *invariantChecker) checkElectableReplicas(id partition.ID, p *partitionModel) {
	st, ok := o.metadata.Partition(id)
	if !ok {
		return
	}
	electable := slices.Concat(st.ISR, st.ELR)
	for _, b := range electable {
		if reason := o.describeMissingRecords(o.w.broker(b), id, p); reason != "" {
			rule := "I3"
			if b == st.Leader {
				rule = "I2"
			}
			o.w.reportViolation(rule, "broker %d may lead %s: %+v, which is committed up to %d: %s", b, p.name, *st, p.highWatermark, reason)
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
	if c == nil || c.Leader == nil || c.Leader.Epoch() != st.Epoch || len(c.Leader.ISR()) < o.metadata.MinISR(id) {
		return
	}
	maximal := c.Leader.MaximalISR()
	for _, b := range electable {
		if !slices.Contains(maximal, b) {
			o.w.reportViolation("I4", "broker %d leads %s and counts on %v; %d may be elected: %+v", st.Leader, p.name, maximal, b, *st)
		}
	}
}

// describeMissingRecords explains why a broker's replica lacks committed records. It returns "" if
// the replica is complete, or if the controller cannot know of the loss yet.
func (o *invariantChecker) describeMissingRecords(b *simBroker, id partition.ID, p *partitionModel) string {
	m := b.replicaModels[id]
	switch {
	case m == nil && p.highWatermark == 0:
		return ""
	case m == nil:
		if at, _ := o.metadata.Broker(b.id); b.directoryID == (partition.UUID{}) || b.directoryID != at.Directory {
			return "" // the disk was replaced, which the controller learns when the broker registers
		}
		return "it has no copy"
	case o.w.diskRollback.hasStaleReplica(b, p):
		return "" // checkElectionAfterRollback covers this case
	case m.hasUnreportedDataLoss:
		return "" // the controller learns of the loss when the broker registers
	case m.openFailed:
		return "it is damaged, and that was said when it registered"
	}
	held := m.logEnd()
	if p.syncsBeforeAck {
		held = m.flushedOffset
	}
	switch to := m.committedPrefixEnd(); {
	case held < p.highWatermark:
		return fmt.Sprintf("it holds up to %d, flushed %d", m.logEnd(), m.flushedOffset)
	case to < p.highWatermark:
		return m.describeDivergence()
	}
	return ""
}

// checkAck is called when a leader acknowledges an acks=all batch. The batch must be committed, and
// held by at least MinISR replicas (I9).
func (o *invariantChecker) checkAck(c *simReplica, first, end log.Offset) {
	o.checkReplica(c)
	p := c.model.partition
	if o.w.err != nil || p.deleted || c.Leader != nil && c.Leader.Epoch() < p.lastDataLossEpoch {
		return
	}
	if end > p.highWatermark {
		o.w.reportViolation("I9", "broker %d acknowledges %s up to %d; it is committed up to %d", c.p.id, p.name, end, p.highWatermark)
		return
	}
	st, _ := o.metadata.Partition(c.ID)
	holders := 0
	for _, b := range st.Replicas {
		// A replica that held the batch still counts if a disk replacement, corruption or power
		// failure has destroyed it without the leader's knowledge.
		at := o.w.broker(b)
		holds := func(m *replicaModel) bool {
			return m.committedPrefixEnd() >= end && (!p.syncsBeforeAck || m.flushedOffset >= end)
		}
		m := at.replicaModels[c.ID]
		holders += boolToInt(m != nil && holds(m) || slices.ContainsFunc(at.lostReplicaModels[c.ID], func(m *replicaModel) bool { return m.leaderMayStillCountAcks(c) && holds(m) }))
	}
	if holders < o.metadata.MinISR(c.ID) {
		var held strings.Builder
		for _, b := range st.Replicas {
			if m := o.w.broker(b).replicaModels[c.ID]; m != nil {
				fmt.Fprintf(&held, "; broker %d to %d, flushed %d, alike to %d", b, m.logEnd(), m.flushedOffset, m.committedPrefixEnd())
			}
		}
		o.w.reportViolation("I9", "broker %d acknowledges %s from %d to %d; %d copies hold it%s", c.p.id, p.name, first, end, holders, held.String())
	}
}

package replicatest

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// onLogOpened checks a recovered log against the model of what was written to it (I32), and then
// updates the model to match the log.
func (o *invariantChecker) onLogOpened(b *simBroker, id partition.ID, dir string, l *log.Log, damage error, r log.Recovery) {
	m := b.replicaModels[id]
	if m == nil {
		p := o.partitionModel(id)
		m = &replicaModel{broker: b, partition: p, historyVersion: p.historyVersion, discardedInEpoch: notDiscarded}
		b.replicaModels[id] = m
	}
	if m.discarding && damage == nil && l.End() == 0 {
		m = o.onReplicaDiscarded(b, id) // the discard completed, but the process died before reporting it
	}
	m.dir, m.removing, m.discarding = dir, false, false
	m.partition.needsInvariantCheck = true
	if damage != nil {
		if !m.segmentCorrupt && !m.auxFileCorrupt {
			o.w.reportViolation("I32", "broker %d: %s is damaged: %v", b.id, m.partition.name, damage)
		}
		m.openFailed, m.hasUnreportedDataLoss = true, true
		return
	}
	old := *m
	needed := old.durableEndOffset()
	if old.truncatingTo != nil {
		needed = min(needed, *old.truncatingTo)
	}
	if l.End() < needed && !(old.resetting && l.Start() == l.End()) && (!old.segmentCorrupt || !r.Lost) {
		o.w.reportViolation("I32", "broker %d: %s ends at %d after recovery; it reached %d, flushed %d (lost: %t)", b.id, m.partition.name, l.End(), needed, old.flushedOffset, r.Lost)
		return
	}
	if l.End() < old.logEnd() && (!m.partition.syncsBeforeAck || old.segmentCorrupt) {
		m.hasUnreportedDataLoss = true
		b.keepModelOfLostReplica(id, &old) // acks that the replica sent before the loss were truthful
	}
	m.batches, m.committedPrefixLen, m.logStart, m.openFailed = nil, 0, l.Start(), false
	// If a corrupt checkpoint slot has made recovery truncate the log, a power failure may still
	// bring that slot back, even after further restarts. The log is then correctly reported as
	// damaged.
	// The slot may have been corrupt for several restarts before it lets recovery cut flushed records.
	m.auxFileCorrupt = old.auxFileCorrupt && (l.End() < old.logEnd() || r.Lost) || old.auxFileWasCorrupt && l.End() < old.flushedOffset
	if at, err := o.readLogIntoModel(m, &old, l, l.Start()); err != nil {
		if !old.segmentCorrupt {
			o.w.reportViolation("I32", "broker %d: %s cannot be read at %d after recovery: %v", b.id, m.partition.name, at, err)
		}
		lost := m.hasUnreportedDataLoss
		*m = old // the flipped bit hides batches that are still on disk, so keep the old model
		m.hasUnreportedDataLoss = lost
		m.truncate(l.End())
		m.trim(l.Start())
		if at, err = o.readLogIntoModel(m, &old, l, m.logEnd()); err != nil { // add the batches that were being written at the crash
			o.w.reportViolation("I32", "broker %d: %s cannot be read at %d, behind a flipped bit, after recovery: %v", b.id, m.partition.name, at, err)
		}
		return
	}
	o.checkEpochHistory(b, m, l)
	m.flushedOffset = l.Flushed()
	m.truncatingTo, m.resetting = nil, false
	// The whole log is readable, so the flipped bit was in unused space or has been truncated away.
	// The exception is a bit below the log start in the first segment, which may still surface when
	// that segment is truncated.
	m.segmentCorrupt = old.segmentCorrupt && m.firstSegmentBase() < m.logStart
}

// readLogIntoModel adds the log's batches from offset at onward to the model m, checking each
// against the old model. It returns the offset that it reached.
func (o *invariantChecker) readLogIntoModel(m, old *replicaModel, l *log.Log, at log.Offset) (log.Offset, error) {
	for batch, err := range readBatches(l, at) {
		if err != nil {
			return at, err
		}
		o.checkRecoveredBatch(m.broker, old, batch)
		m.addBatch(batch)
		at = batch.Next()
	}
	return at, nil
}

// readBatches iterates over a log from an offset to its end. The iteration stops after yielding an
// error.
func readBatches(l *log.Log, at log.Offset) iter.Seq2[log.Batch, error] {
	return func(yield func(log.Batch, error) bool) {
		for at < l.End() {
			data, err := l.Read(at, l.End(), 64<<10)
			if err == nil && len(data) == 0 {
				err = errors.New("there is nothing")
			}
			for len(data) > 0 && err == nil {
				var b log.Batch
				if b, data, err = log.SplitBatch(data); err == nil {
					at = b.Next()
					if !yield(b, nil) {
						return
					}
				}
			}
			if err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// onReplicaDiscarding records that a replica is about to be discarded. The controller must no
// longer consider it complete (I2, I3).
func (o *invariantChecker) onReplicaDiscarding(b *simBroker, id partition.ID) {
	if m := b.replicaModels[id]; m != nil {
		m.discarding = true
		if st, ok := b.p.metadata.Partition(id); ok {
			m.discardedInEpoch = st.PartitionEpoch
		}
	}
}

// onReplicaDiscarded sets aside the model of a discarded replica and returns its empty replacement.
func (o *invariantChecker) onReplicaDiscarded(b *simBroker, id partition.ID) *replicaModel {
	b.keepModelOfLostReplica(id, b.replicaModels[id])
	p := o.partitionModel(id)
	m := &replicaModel{broker: b, partition: p, historyVersion: p.historyVersion, discardedInEpoch: notDiscarded}
	b.replicaModels[id] = m
	o.counts.Anew++
	return m
}

// onRecordDeletionConfirmed records that an operator was told that all records below start are
// permanently deleted.
func (o *invariantChecker) onRecordDeletionConfirmed(c *simReplica, start log.Offset) {
	if p := c.model.partition; c.model.historyVersion == p.historyVersion && !c.hasStaleHighWatermark(p) {
		if start > p.deletedBelow {
			p.deletedBelow, p.deletionEpoch = start, c.Leader.Epoch()
		}
		o.counts.Deleted++
	}
}

// checkLeaderLogStart checks that a new leader's log does not start with deleted records (I14).
// There are two exceptions. In a partition created below metadata level 4, the first batch may hold
// deleted records if it also holds live ones. A leader whose epoch precedes the deletion is not
// checked: it may learn of its election only after a later leader has deleted the records.
func (o *invariantChecker) checkLeaderLogStart(c *simReplica) {
	p := c.model.partition
	if c.Log.FirstUndeletedOffset() >= p.deletedBelow || c.Leader.Epoch() < p.deletionEpoch || c.model.historyVersion != p.historyVersion || c.model.segmentCorrupt || p.deleted {
		return
	}
	for b, err := range readBatches(c.Log, c.Log.Start()) {
		if err == nil && (b.Next() <= p.deletedBelow || !c.p.metadata.PredatesCleanupSettings(c.ID)) {
			o.w.reportViolation("I14", "broker %d leads %s from %d on, and it was deleted below %d", c.p.id, p.name, c.Log.Start(), p.deletedBelow)
		}
		return // only the first batch matters
	}
}

// keepModelOfLostReplica keeps the model of a replica that has lost data, because an
// acknowledgement that relies on that data may still be in flight.
func (b *simBroker) keepModelOfLostReplica(id partition.ID, m *replicaModel) {
	if m != nil {
		m.lostInBrokerEpoch = b.w.checker.brokerEpochs[b.id]
		b.lostReplicaModels[id] = append(b.lostReplicaModels[id], m)
	}
}

// leaderMayStillCountAcks reports whether the leader c may still rely on this lost replica. It may
// until it has seen either a later incarnation of the replica's broker or the metadata that allowed
// the replica to be discarded. A hung disk can keep the leader from seeing metadata that its broker
// already has, so the leader's own view is used.
func (m *replicaModel) leaderMayStillCountAcks(c *simReplica) bool {
	at, _ := c.p.metadata.Broker(m.broker.id)
	known := at.Epoch
	for _, p := range c.peers {
		if p.ID == m.broker.id {
			known = p.Epoch
		}
	}
	return known < m.lostInBrokerEpoch || known == m.lostInBrokerEpoch && (m.discardedInEpoch == notDiscarded || c.State.PartitionEpoch < m.discardedInEpoch)
}

// durableEndOffset returns the offset up to which the replica must survive a restart. A power failure
// loses nothing that was flushed. A process crash loses nothing that was appended, except in a log that
// may buffer its appends, which nobody acknowledges before they are flushed.
func (m *replicaModel) durableEndOffset() log.Offset {
	b := m.broker
	lostBuffer := b.w.opt.Journal && m.partition.syncsBeforeAck && !b.closedLogs
	if b.lostPower || lostBuffer {
		return m.flushedOffset
	}
	return m.logEnd()
}

// onReplicaMissing is called when a starting process finds that a replica's directory is gone. That
// is legitimate only if a fault deleted it or none of its records had to survive (I32).
func (o *invariantChecker) onReplicaMissing(b *simBroker, id partition.ID) {
	switch m := b.replicaModels[id]; {
	case m == nil, m.removing:
	case !m.segmentCorrupt && m.durableEndOffset() > m.logStart:
		o.w.reportViolation("I32", "broker %d has no copy of %s any more", b.id, m.partition.name)
	default:
		m.openFailed, m.hasUnreportedDataLoss = true, true
	}
}

// checkReportedDamage checks that a process marks a replica as damaged only if a fault has damaged
// it (I32).
func (o *invariantChecker) checkReportedDamage(c *simReplica, err error) {
	if m := c.model; !m.segmentCorrupt && !m.openFailed {
		o.w.reportViolation("I32", "broker %d takes %s for damaged, and it is not: %v", c.p.id, m.partition.name, err)
	}
}

// onLogScrubbed is called when a scrub has read all flushed records of a replica without error.
func (o *invariantChecker) onLogScrubbed(c *simReplica) {
	if m := c.model; m.segmentCorrupt && c.Log.Flushed() == c.Log.End() {
		m.segmentCorrupt = m.firstSegmentBase() < m.logStart
	}
}

// firstSegmentBase returns the base offset of the replica's oldest segment file, which may be below
// the log start.
func (m *replicaModel) firstSegmentBase() log.Offset {
	names, _ := m.broker.disk.ReadDir(m.dir)
	for _, name := range names { // sorted by name
		if base, ok := strings.CutSuffix(name, ".log"); ok {
			at, _ := strconv.ParseInt(base, 10, 64)
			return log.Offset(at)
		}
	}
	return m.logStart
}

// checkReplicasPresent checks that a newly opened data directory has every replica whose records
// had to survive (I32).
func (o *invariantChecker) checkReplicasPresent(p *brokerProcess) {
	for _, id := range slices.SortedFunc(maps.Keys(p.broker.replicaModels), partition.ID.Compare) {
		m := p.broker.replicaModels[id]
		switch {
		case p.dir.Has(id):
		case m.removing:
			delete(p.broker.replicaModels, id)
		case m.durableEndOffset() > m.logStart:
			o.w.reportViolation("I32", "broker %d has no copy of %s any more, which reached %d, flushed %d", p.id, m.partition.name, m.logEnd(), m.flushedOffset)
		}
	}
}

// checkRecoveredBatch checks that a recovered batch is the one last written at its offset (I32).
// Batches beyond the model's end are accepted, because they were being written when the process
// died.
func (o *invariantChecker) checkRecoveredBatch(b *simBroker, old *replicaModel, batch log.Batch) {
	if batch.First() >= old.logEnd() {
		return
	}
	for i := len(old.batches) - 1; i >= 0; i-- {
		k := &old.batches[i]
		if k.firstOffset > batch.First() {
			continue
		}
		if old.partition.compacted && k.firstOffset == batch.First() && !k.matches(batch) {
			return // the batch may be a compacted remnant
		}
		if !k.matches(batch) {
			o.w.reportViolation("I32", "broker %d: recovery of %s finds at %d another batch than was written last", b.id, old.partition.name, batch.First())
		}
		return
	}
}

// checkEpochHistory checks a log's leader epoch history against the epochs of its batches (I6).
func (o *invariantChecker) checkEpochHistory(b *simBroker, m *replicaModel, l *log.Log) {
	for i := range m.batches {
		k := &m.batches[i]
		if e, ok := l.EpochAt(max(k.firstOffset, m.logStart)); !ok || e != k.epoch {
			o.w.reportViolation("I6", "broker %d: offset %d of %s is of epoch %d, and its history says %d", b.id, k.firstOffset, m.partition.name, k.epoch, e)
			return
		}
	}
}

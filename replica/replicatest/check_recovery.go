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
func (o *observer) onLogOpened(b *broker, id partition.ID, dir string, l *log.Log, damage error, r log.Recovery) {
	m := b.models[id]
	if m == nil {
		p := o.partitionModel(id)
		m = &replicaModel{b: b, partition: p, lineage: p.lineage, discardedAt: notDiscarded}
		b.models[id] = m
	}
	if m.discarding && damage == nil && l.End() == 0 {
		m = o.onDiscarded(b, id) // the discard completed, but the process died before reporting it
	}
	m.dir, m.removing, m.discarding = dir, false, false
	m.partition.dirty = true
	if damage != nil {
		if !m.segmentCorrupt && !m.auxFileCorrupt {
			o.w.fail("I32", "broker %d: %s is damaged: %v", b.id, m.partition.name, damage)
		}
		m.openFailed, m.unreportedLoss = true, true
		return
	}
	old := *m
	needed := old.guaranteedEnd()
	if old.truncatingTo != nil {
		needed = min(needed, *old.truncatingTo)
	}
	if l.End() < needed && !(old.resetting && l.Start() == l.End()) && (!old.segmentCorrupt || !r.Lost) {
		o.w.fail("I32", "broker %d: %s ends at %d after recovery; it reached %d, flushed %d (lost: %t)", b.id, m.partition.name, l.End(), needed, old.flushed, r.Lost)
		return
	}
	if l.End() < old.end() && (!m.partition.synced || old.segmentCorrupt) {
		m.unreportedLoss = true
		b.retireModel(id, &old) // acks that the replica sent before the loss were truthful
	}
	m.batches, m.matched, m.start, m.openFailed = nil, 0, l.Start(), false
	// If a corrupt checkpoint slot has made recovery truncate the log, a power failure may still
	// bring that slot back, even after further restarts. The log is then correctly reported as
	// damaged.
	m.auxFileCorrupt = old.auxFileCorrupt && (l.End() < old.end() || r.Lost)
	if at, err := o.readBack(m, &old, l, l.Start()); err != nil {
		if !old.segmentCorrupt {
			o.w.fail("I32", "broker %d: %s cannot be read at %d after recovery: %v", b.id, m.partition.name, at, err)
		}
		lost := m.unreportedLoss
		*m = old // the flipped bit hides batches that are still on disk, so keep the old model
		m.unreportedLoss = lost
		m.truncate(l.End())
		m.trim(l.Start())
		if at, err = o.readBack(m, &old, l, m.end()); err != nil { // add the batches that were being written at the crash
			o.w.fail("I32", "broker %d: %s cannot be read at %d, behind a flipped bit, after recovery: %v", b.id, m.partition.name, at, err)
		}
		return
	}
	o.checkEpochHistory(b, m, l)
	m.flushed = l.Flushed()
	m.truncatingTo, m.resetting = nil, false
	// The whole log is readable, so the flipped bit was in unused space or has been truncated away.
	// The exception is a bit below the log start in the first segment, which may still surface when
	// that segment is truncated.
	m.segmentCorrupt = old.segmentCorrupt && m.firstSegmentBase() < m.start
}

// readBack adds the log's batches from offset at onward to the model m, checking each against the
// old model. It returns the offset that it reached.
func (o *observer) readBack(m, old *replicaModel, l *log.Log, at log.Offset) (log.Offset, error) {
	for batch, err := range readBatches(l, at) {
		if err != nil {
			return at, err
		}
		o.checkRecoveredBatch(m.b, old, batch)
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

// onDiscarding records that a replica is about to be discarded. The controller must no longer
// consider it complete (I2, I3).
func (o *observer) onDiscarding(b *broker, id partition.ID) {
	if m := b.models[id]; m != nil {
		m.discarding = true
		if st, ok := b.p.table.Partition(id); ok {
			m.discardedAt = st.PartitionEpoch
		}
	}
}

// onDiscarded retires the model of a discarded replica and returns its empty replacement.
func (o *observer) onDiscarded(b *broker, id partition.ID) *replicaModel {
	b.retireModel(id, b.models[id])
	p := o.partitionModel(id)
	m := &replicaModel{b: b, partition: p, lineage: p.lineage, discardedAt: notDiscarded}
	b.models[id] = m
	o.counts.Anew++
	return m
}

// onDeletionConfirmed records that an operator was told that all records below start are
// permanently deleted.
func (o *observer) onDeletionConfirmed(c *simReplica, start log.Offset) {
	if p := c.model.partition; c.model.lineage == p.lineage && !c.hasStaleWatermark(p) {
		if start > p.deletedBelow {
			p.deletedBelow, p.deletionEpoch = start, c.Leader.Epoch()
		}
		o.counts.Deleted++
	}
}

// checkLeaderLogStart checks that a new leader's log does not start with deleted records (I14). For
// a partition created below metadata level 4, deleted records may remain in a batch that also holds
// live ones. A leader from before the deletion is exempt, because it may learn of its election
// late, without knowing of its successors.
func (o *observer) checkLeaderLogStart(c *simReplica) {
	p := c.model.partition
	if c.Log.FirstLive() >= p.deletedBelow || c.Leader.Epoch() < p.deletionEpoch || c.model.lineage != p.lineage || c.model.segmentCorrupt || p.deleted {
		return
	}
	for b, err := range readBatches(c.Log, c.Log.Start()) {
		if err == nil && (b.Next() <= p.deletedBelow || !c.p.table.PredatesLifecycle(c.ID)) {
			o.w.fail("I14", "broker %d leads %s from %d on, and it was deleted below %d", c.p.id, p.name, c.Log.Start(), p.deletedBelow)
		}
		return // only the first batch matters
	}
}

// retireModel keeps the model of a replica that has lost data, because an acknowledgement that
// relies on that data may still be in flight.
func (b *broker) retireModel(id partition.ID, m *replicaModel) {
	if m != nil {
		m.retiredInEpoch = b.w.observer.brokerEpochs[b.id]
		b.retiredModels[id] = append(b.retiredModels[id], m)
	}
}

// stillCountsFor reports whether the leader c may still rely on this retired replica. It may until
// it has seen either a later incarnation of the replica's broker or the metadata that allowed the
// replica to be discarded. A hung disk can keep the leader from seeing metadata that its broker
// already has, so the leader's own view is used.
func (m *replicaModel) stillCountsFor(c *simReplica) bool {
	at, _ := c.p.table.Broker(m.b.id)
	known := at.Epoch
	for _, p := range c.peers {
		if p.ID == m.b.id {
			known = p.Epoch
		}
	}
	return known < m.retiredInEpoch || known == m.retiredInEpoch && (m.discardedAt == notDiscarded || c.State.PartitionEpoch < m.discardedAt)
}

// guaranteedEnd returns the offset up to which the replica must survive a restart. A process crash
// loses nothing that was written, and a power failure loses nothing that was flushed.
func (m *replicaModel) guaranteedEnd() log.Offset {
	if m.b.lostPower {
		return m.flushed
	}
	return m.end()
}

// onReplicaMissing is called when a starting process finds that a replica's directory is gone. That
// is legitimate only if a fault deleted it or none of its records had to survive (I32).
func (o *observer) onReplicaMissing(b *broker, id partition.ID) {
	switch m := b.models[id]; {
	case m == nil, m.removing:
	case !m.segmentCorrupt && m.guaranteedEnd() > m.start:
		o.w.fail("I32", "broker %d has no copy of %s any more", b.id, m.partition.name)
	default:
		m.openFailed, m.unreportedLoss = true, true
	}
}

// checkReportedDamage checks that a process marks a replica as damaged only if a fault has damaged
// it (I32).
func (o *observer) checkReportedDamage(c *simReplica, err error) {
	if m := c.model; !m.segmentCorrupt && !m.openFailed {
		o.w.fail("I32", "broker %d takes %s for damaged, and it is not: %v", c.p.id, m.partition.name, err)
	}
}

// onScrubbed is called when a scrub has read all flushed records of a replica without error.
func (o *observer) onScrubbed(c *simReplica) {
	if m := c.model; m.segmentCorrupt && c.Log.Flushed() == c.Log.End() {
		m.segmentCorrupt = m.firstSegmentBase() < m.start
	}
}

// firstSegmentBase returns the base offset of the replica's oldest segment file, which may be below
// the log start.
func (m *replicaModel) firstSegmentBase() log.Offset {
	names, _ := m.b.disk.ReadDir(m.dir)
	for _, name := range names { // sorted by name
		if base, ok := strings.CutSuffix(name, ".log"); ok {
			at, _ := strconv.ParseInt(base, 10, 64)
			return log.Offset(at)
		}
	}
	return m.start
}

// checkReplicasPresent checks that a newly opened data directory has every replica whose records
// had to survive (I32).
func (o *observer) checkReplicasPresent(p *process) {
	for _, id := range slices.SortedFunc(maps.Keys(p.b.models), partition.ID.Compare) {
		m := p.b.models[id]
		switch {
		case p.dir.Has(id):
		case m.removing:
			delete(p.b.models, id)
		case m.guaranteedEnd() > m.start:
			o.w.fail("I32", "broker %d has no copy of %s any more, which reached %d, flushed %d", p.id, m.partition.name, m.end(), m.flushed)
		}
	}
}

// checkRecoveredBatch checks that a recovered batch is the one last written at its offset (I32).
// Batches beyond the model's end are accepted, because they were being written when the process
// died.
func (o *observer) checkRecoveredBatch(b *broker, old *replicaModel, batch log.Batch) {
	if batch.First() >= old.end() {
		return
	}
	for i := len(old.batches) - 1; i >= 0; i-- {
		k := &old.batches[i]
		if k.first > batch.First() {
			continue
		}
		if old.partition.compacted && k.first == batch.First() && !k.matches(batch) {
			return // the batch may be a compacted remnant
		}
		if !k.matches(batch) {
			o.w.fail("I32", "broker %d: recovery of %s finds at %d another batch than was written last", b.id, old.partition.name, batch.First())
		}
		return
	}
}

// checkEpochHistory checks a log's leader epoch history against the epochs of its batches (I6).
func (o *observer) checkEpochHistory(b *broker, m *replicaModel, l *log.Log) {
	for i := range m.batches {
		k := &m.batches[i]
		if e, ok := l.EpochAt(max(k.first, m.start)); !ok || e != k.epoch {
			o.w.fail("I6", "broker %d: offset %d of %s is of epoch %d, and its history says %d", b.id, k.first, m.partition.name, k.epoch, e)
			return
		}
	}
}

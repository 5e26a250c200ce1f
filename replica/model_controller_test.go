package replica

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// changeISR publishes a metadata version with the given broker states, in which the ISR is isr
// without the suspect replicas. The partition state stays the same if the ISR does, unless there
// are suspects or a leader must be elected.
func (m *clusterModel) changeISR(isr brokerIDs, peers []Peer, suspect ...partition.BrokerID) {
	v := modelMetadataVersion{state: m.latestMetadata().state, peers: peers}
	old := v.state
	active := func(id partition.BrokerID) bool { return peers[id-1].Active }
	stuck := len(suspect) > 0 || old.Leader == partition.NoBroker || !active(old.Leader)
	if next, _ := old.Change(partition.Change{ISR: isr, MinISR: modelMinISR, Active: active, Suspect: suspect}); stuck ||
		!slices.Equal(next.ISR, old.ISR) {
		v.state = next
	}
	m.publishMetadataVersion(v)
}

func (m *clusterModel) publishMetadataVersion(v modelMetadataVersion) {
	old := m.latestMetadata().state
	m.metadataVersions = append(m.metadataVersions, v)
	m.logf("state %+v peers %+v", v.state, v.peers)
	if v.state.Leader != old.Leader && v.state.Leader != partition.NoBroker {
		m.checker.leaderEpochCount++
		if l := &m.broker(v.state.Leader).log; l.flushedOffset < m.checker.highWatermark {
			m.checker.recordViolation("I2: %d is elected with a flushed end of %d, below %d", v.state.Leader, l.flushedOffset, m.checker.highWatermark)
		}
	}
}

func (m *clusterModel) peersWithUpdated(p Peer) []Peer {
	peers := slices.Clone(m.latestMetadata().peers)
	peers[p.ID-1] = p
	return peers
}

func withoutBroker(ids brokerIDs, id partition.BrokerID) brokerIDs {
	return slices.DeleteFunc(slices.Clone(ids), func(other partition.BrokerID) bool { return other == id })
}

// fence declares a broker dead, whether or not it is.
func (m *clusterModel) fence(b *modelBroker) {
	if p := m.latestMetadata().peers[b.id-1]; p.Active {
		m.changeISR(withoutBroker(m.latestMetadata().state.ISR, b.id), m.peersWithUpdated(Peer{b.id, p.Epoch, false}))
	}
}

func (m *clusterModel) unfence(b *modelBroker) {
	if p := m.latestMetadata().peers[b.id-1]; b.up && !p.Active && p.Epoch == b.epoch {
		m.changeISR(m.latestMetadata().state.ISR, m.peersWithUpdated(Peer{b.id, p.Epoch, true}))
	}
}

// transferLeadership makes b the leader if it is an active ISR member.
func (m *clusterModel) transferLeadership(b *modelBroker) {
	v := m.latestMetadata()
	if v.state.Leader != b.id && m.isBrokerActive(b.id) && slices.Contains(v.state.ISR, b.id) {
		v.state.Leader = b.id
		v.state.Epoch++
		v.state.PartitionEpoch++
		m.publishMetadataVersion(v)
	}
}

func (m *clusterModel) crash(b *modelBroker) {
	if b.up {
		b.up, b.leader, b.follower, b.uncommittedWriteEnds, b.proposalCalls = false, nil, nil, nil, nil
		b.log.simulatePowerFailure(m.rng)
		b.highWatermark = min(b.highWatermark, b.log.endOffset()) * log.Offset(m.rng.IntN(2)) // the checkpointed high watermark may be stale
		m.logf("broker %d crashes: end %d", b.id, b.log.endOffset())
	}
}

// restart registers a crashed broker with a new epoch. If wipe is set and another replica has all
// committed records, the broker comes back with an empty disk.
func (m *clusterModel) restart(b *modelBroker, wipe bool) {
	if b.up {
		return
	}
	m.fence(b)
	var suspect brokerIDs
	s := m.latestMetadata().state
	if others := withoutBroker(slices.Concat(s.ISR, s.ELR), b.id); wipe && len(others) > 0 {
		m.logf("broker %d loses its disk", b.id)
		b.logsOnLostDisks = append(b.logsOnLostDisks, b.log)
		b.log, b.highWatermark, suspect = modelLog{}, 0, brokerIDs{b.id}
	}
	m.lastBrokerEpoch++
	b.epoch, b.up, b.fetchSequence, b.state = m.lastBrokerEpoch, true, 0, partition.State{}
	m.changeISR(withoutBroker(s.ISR, b.id), m.peersWithUpdated(Peer{b.id, b.epoch, false}), suspect...)
	b.appliedMetadataVersion = -1
	m.applyMetadata(b, len(m.metadataVersions)-1)
}

// handleAlterISR returns the controller's response to a proposal.
func (m *clusterModel) handleAlterISR(req *AlterISR) *AlterISRAnswer {
	v := m.latestMetadata()
	result := &AlterISRAnswer{}
	isr := brokerIDs{}
	for _, member := range req.ISR {
		p := v.peers[member.ID-1]
		known := member.Epoch == p.Epoch || member.Epoch == partition.UnknownBrokerEpoch && slices.Contains(v.state.ISR, member.ID)
		if !p.Active || !known {
			result.Code = partition.IneligibleReplica
		}
		isr = append(isr, member.ID)
	}
	switch {
	case v.peers[req.From-1].Epoch != req.BrokerEpoch:
		result.Code = partition.StaleBroker
	case req.Epoch != v.state.Epoch || req.From != v.state.Leader:
		result.Code = partition.FencedEpoch
	case req.PartitionEpoch != v.state.PartitionEpoch:
		result.Code = partition.StalePartitionEpoch
	case result.Code == partition.OK:
		m.changeISR(isr, v.peers)
		result.State = m.latestMetadata().state
	}
	return result
}

// invariantChecker checks the global invariants. It remembers every record that was ever committed.
type invariantChecker struct {
	highWatermark         log.Offset            // the highest high watermark that any leader has reached
	committedPrefixHashes map[log.Offset]uint64 // the prefix hash at the end of each committed batch
	leaderByEpoch         map[log.Epoch]Peer
	highWatermarkByEpoch  map[log.Epoch]log.Offset
	ackedWriteCount       int
	leaderEpochCount      int
	violation             error
}

func (o *invariantChecker) recordViolation(format string, args ...any) {
	if o.violation == nil {
		o.violation = fmt.Errorf(format, args...)
	}
}

// checkLeaderStep checks a leader after each of its steps, and records newly committed batches.
func (o *invariantChecker) checkLeaderStep(m *clusterModel, b *modelBroker) {
	if o.leaderByEpoch == nil {
		o.leaderByEpoch, o.highWatermarkByEpoch, o.committedPrefixHashes = map[log.Epoch]Peer{}, map[log.Epoch]log.Offset{}, map[log.Offset]uint64{}
	}
	epoch, me := b.leader.Epoch(), Peer{ID: b.id, Epoch: b.epoch}
	if other, ok := o.leaderByEpoch[epoch]; ok && other != me {
		o.recordViolation("I7: %+v and %+v lead in epoch %d", other, me, epoch)
	}
	if o.leaderByEpoch[epoch] = me; b.highWatermark < o.highWatermarkByEpoch[epoch] {
		o.recordViolation("I8: high watermark of epoch %d goes down from %d to %d", epoch, o.highWatermarkByEpoch[epoch], b.highWatermark)
	}
	o.highWatermarkByEpoch[epoch] = b.highWatermark
	if b.highWatermark > o.highWatermark {
		if b.log.prefixHash(o.highWatermark) != o.committedPrefixHashes[o.highWatermark] {
			o.recordViolation("I1: leader %d of epoch %d commits another past", b.id, epoch)
		}
		for _, batch := range b.log.batches {
			if end := batch.Next(); end > o.highWatermark && end <= b.highWatermark {
				o.committedPrefixHashes[end] = batch.hash
			}
		}
		o.highWatermark = b.highWatermark
		m.logf("broker %d commits up to %d in epoch %d", b.id, b.highWatermark, epoch)
	}
}

// checkProposal checks that no other call could still get a response for the same partition epoch.
// The leader could not tell their rejections apart.
func (o *invariantChecker) checkProposal(b *modelBroker, req *AlterISR) {
	for _, call := range b.proposalCalls {
		if call.request.PartitionEpoch == req.PartitionEpoch {
			o.recordViolation("R5: leader %d has two proposals in flight for partition epoch %d", b.id, req.PartitionEpoch)
		}
	}
}

// checkAckedWrite checks that an acknowledged write is committed and stored on MinISR replicas.
func (o *invariantChecker) checkAckedWrite(m *clusterModel, end log.Offset) {
	o.ackedWriteCount++
	holders := 0
	for _, b := range m.brokers {
		// Lost disks count too, because a disk may be lost while its ack is in flight.
		if slices.ContainsFunc(append(b.logsOnLostDisks[:len(b.logsOnLostDisks):len(b.logsOnLostDisks)], b.log), func(l modelLog) bool {
			return l.flushedOffset >= end && l.prefixHash(end) == o.committedPrefixHashes[end]
		}) {
			holders++
		}
	}
	if end > o.highWatermark || holders < modelMinISR {
		o.recordViolation("I9: %d is acknowledged, %d replicas hold it, %d is committed", end, holders, o.highWatermark)
	}
}

// checkAllBrokers verifies the invariants across all brokers.
func (o *invariantChecker) checkAllBrokers(m *clusterModel) {
	s := m.latestMetadata().state
	for _, id := range slices.Concat(s.ISR, s.ELR) {
		if b := m.broker(id); b.log.flushedOffset < o.highWatermark || b.log.prefixHash(o.highWatermark) != o.committedPrefixHashes[o.highWatermark] {
			o.recordViolation("I3: %d of ISR %v, ELR %v holds %d of what is committed below %d", id, s.ISR, s.ELR, b.log.flushedOffset, o.highWatermark)
		}
	}
	for _, b := range m.brokers {
		if err := m.checkReplicaStateMachine(b, s); err != nil {
			o.recordViolation("%w", err)
		}
		for _, c := range m.brokers[b.id:] {
			if err := b.log.checkLogMatching(&c.log, min(b.highWatermark, c.highWatermark)); err != nil {
				o.recordViolation("I5: brokers %d and %d: %w", b.id, c.id, err)
			}
		}
		if !slices.IsSortedFunc(b.log.batches, func(x, y modelBatch) int { return int(x.Epoch()) - int(y.Epoch()) }) {
			o.recordViolation("I6: epochs of broker %d fall", b.id)
		}
	}
}

func (m *clusterModel) checkReplicaStateMachine(b *modelBroker, s partition.State) error {
	switch {
	case !b.up:
		return nil
	case b.follower != nil:
		return b.follower.Check()
	case b.leader == nil:
		return nil
	}
	if err := b.leader.Check(); err != nil || b.leader.Epoch() != s.Epoch || !b.leader.hasMinISR() {
		return err
	}
	if b.log.prefixHash(m.checker.highWatermark) != m.checker.committedPrefixHashes[m.checker.highWatermark] {
		return fmt.Errorf("I1: leader %d of epoch %d lacks what is committed below %d", b.id, s.Epoch, m.checker.highWatermark)
	}
	for _, id := range slices.Concat(s.ISR, s.ELR) {
		if !slices.Contains(b.leader.MaximalISR(), id) {
			return fmt.Errorf("I4: %d is in ISR %v or ELR %v, and does not count for leader %d: %v", id, s.ISR, s.ELR, b.id, b.leader.MaximalISR())
		}
	}
	return nil
}

// checkConverged returns an error unless all replicas are in the ISR and have flushed and committed
// the same log end.
func (m *clusterModel) checkConverged() error {
	s := m.latestMetadata().state
	if s.Leader == partition.NoBroker || !slices.Equal(s.ISR, brokerIDs{1, 2, 3}) {
		return fmt.Errorf("leader %d, ISR %v, ELR %v", s.Leader, s.ISR, s.ELR)
	}
	end := m.broker(s.Leader).log.endOffset()
	for _, b := range m.brokers {
		if b.log.endOffset() != end || b.highWatermark != end || b.log.flushedOffset != end {
			return fmt.Errorf("broker %d ends at %d, flushed %d, high watermark %d; leader %d ends at %d",
				b.id, b.log.endOffset(), b.log.flushedOffset, b.highWatermark, s.Leader, end)
		}
	}
	return nil
}

package replicatest

import (
	"bytes"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/replica/quorum"
)

// An invariantChecker watches the entire cluster and checks the invariants. It takes no part in the
// protocol.
type invariantChecker struct {
	w                       *World
	counts                  Counts
	conditionalCounts       conditionalCounts
	admissionCounts         admissionCounts
	linkCounts              linkCounts
	missedMetadataAt        map[partition.BrokerID]time.Duration // each broker's latest report by rule N7
	survivorElections       int
	quorumEntries           [][]byte                                   // committed quorum entries; the first has index 1
	metadataHashes          []uint64                                   // hash of the metadata table after each entry; 0 if not computed
	metadata                *partition.Table                           // the metadata after all committed entries
	partitions              map[partition.ID]*partitionModel           // includes deleted partitions
	livePartitions          []*partitionModel                          // partitions that are not deleted, in creation order
	livePartitionIDs        []partition.ID                             // IDs of livePartitions, in the same order
	changedReplicas         []*simReplica                              // replicas to check after the current event
	electionRequests        map[partition.ID][]*uncleanElectionRequest // unclean election requests that may still cause an election
	topicsWithMinISRLowered map[partition.UUID]bool                    // topics for which an operator has requested MinISR 1
	quorumLeaders           map[log.Epoch]quorum.Member                // by term
	controllerElectedAt     time.Duration                              // when the latest of those was first seen
	members                 quorumMembers
	registeredDirectories   map[partition.UUID]bool // all directories that have ever been registered
	brokerEpochs            map[partition.BrokerID]partition.BrokerEpoch
	registrations           map[partition.BrokerID]registration // first registration of each broker's most recently registered directory
}

// A registration pairs a data directory with the broker epoch at which it registered.
type registration struct {
	directory partition.UUID
	epoch     partition.BrokerEpoch
}

func newInvariantChecker(w *World) *invariantChecker {
	return &invariantChecker{
		w:                       w,
		metadata:                partition.NewTable(),
		partitions:              make(map[partition.ID]*partitionModel),
		electionRequests:        make(map[partition.ID][]*uncleanElectionRequest),
		topicsWithMinISRLowered: make(map[partition.UUID]bool),
		quorumLeaders:           make(map[log.Epoch]quorum.Member),
		members:                 quorumMembers{voters: w.config.voters},
		registeredDirectories:   make(map[partition.UUID]bool),
		brokerEpochs:            make(map[partition.BrokerID]partition.BrokerEpoch),
		registrations:           make(map[partition.BrokerID]registration),
	}
}

// onEntryCommitted is called when a process applies a quorum entry. All processes must apply the
// same entries, without gaps (I30).
func (o *invariantChecker) onEntryCommitted(p *brokerProcess, index log.Offset, data []byte) {
	switch n := log.Offset(len(o.quorumEntries)); {
	case index > n+1:
		o.w.reportViolation("I30", "broker %d applies entry %d, and nobody has applied %d", p.id, index, n+1)
	case index <= n:
		if !bytes.Equal(o.quorumEntries[index-1], data) {
			o.w.reportViolation("I30", "broker %d applies another entry %d than others have", p.id, index)
		}
	default:
		o.quorumEntries = append(o.quorumEntries, slices.Clone(data))
		o.metadataHashes = append(o.metadataHashes, 0)
		if len(data) > 0 {
			o.applyEntry(index, data)
		} else {
			o.onQuorumEntryCommitted(p, index)
		}
	}
}

// checkRestoredSnapshot checks that a snapshot from which a process resumes covers only committed
// entries (I30), and equals the result of applying them (I31).
func (o *invariantChecker) checkRestoredSnapshot(p *brokerProcess, index log.Offset, table *partition.Table) {
	if index > log.Offset(len(o.quorumEntries)) {
		o.w.reportViolation("I30", "broker %d goes on from a snapshot of entry %d, and nobody has applied that", p.id, index)
		return
	}
	want := partition.NewTable()
	for i, data := range o.quorumEntries[:index] {
		if records, err := partition.DecodeRecords(data); err == nil && len(data) > 0 {
			want.Apply(log.Offset(i+1), records)
		}
	}
	if want.Hash() != table.Hash() || !bytes.Equal(want.Snapshot(), table.Snapshot()) {
		o.w.reportViolation("I31", "broker %d goes on from a snapshot of entry %d that is not what the entries make", p.id, index)
	}
}

// applyEntry applies an entry to the checker's own table and checks the resulting partition
// changes. It is called when the first process applies the entry.
func (o *invariantChecker) applyEntry(index log.Offset, data []byte) {
	records, err := partition.DecodeRecords(data)
	if err != nil {
		o.w.reportViolation("I31", "entry %d: %v", index, err)
		return
	}
	before := make(map[partition.ID]*partition.State)
	for _, id := range o.livePartitionIDs {
		before[id], _ = o.metadata.Partition(id)
	}
	active := o.activeBrokers() // as of before this entry
	changes := o.metadata.Apply(index, records)
	for i, r := range records {
		if r, ok := r.(partition.RegisterBroker); ok && changes.Applied[i] {
			rollback := &o.w.diskRollback
			registered := rollback.registeredAt != 0
			o.onBrokerRegistered(r.Broker, partition.BrokerEpoch(index))
			if !registered && rollback.registeredAt != 0 {
				o.noteEarlyElections(before, active)
			}
		}
	}
	o.checkUnfencedBrokers(changes.Brokers)
	o.checkOriginalsFencedFirst()
	for _, id := range changes.Partitions {
		st, exists := o.metadata.Partition(id)
		if !exists {
			o.onPartitionDeleted(id, index)
			continue
		}
		p := o.partitionModel(id)
		o.w.trace("state", st.Leader, int64(st.Epoch), int64(st.PartitionEpoch))
		o.w.logDiagnostic("%v %v: leader %d epoch %d isr %v elr %v last %v", p.name, o.metadata.MinISR(id), st.Leader, st.Epoch, st.ISR, st.ELR, st.LastKnownELR)
		p.recordAssignment(index, st.Replicas)
		old := before[id]
		if old == nil {
			continue
		}
		o.checkChangeAfterRollback(id, p, old, st)
		o.checkReassignment(id, p, old, st)
		o.checkNewISRMembers(id, p, old, st)
		if st.PartitionEpoch <= old.PartitionEpoch || st.Epoch < old.Epoch {
			o.w.reportViolation("I12", "%s goes from epoch %d, %d to %d, %d", p.name, old.Epoch, old.PartitionEpoch, st.Epoch, st.PartitionEpoch)
		}
		if st.Leader != old.Leader && st.Leader != partition.NoBroker {
			o.counts.Epochs++
			if b, ok := o.metadata.Broker(st.Leader); !ok || b.Fenced {
				o.w.reportViolation("I2", "broker %d is elected for %s, and is fenced", st.Leader, p.name)
			}
			o.checkElection(id, p, old, st, active)
			o.noteElection(id, p, st)
		}
	}
}

// onBrokerRegistered checks a new broker epoch (I11). The registration reports the broker's data
// losses to the controller, so from here on they no longer excuse an incomplete replica.
func (o *invariantChecker) onBrokerRegistered(b partition.Broker, epoch partition.BrokerEpoch) {
	if epoch <= o.brokerEpochs[b.ID] {
		o.w.reportViolation("I11", "broker %d is registered as %d after %d", b.ID, epoch, o.brokerEpochs[b.ID])
	}
	o.brokerEpochs[b.ID] = epoch
	o.registeredDirectories[b.Directory] = true
	o.counts.Takeovers += boolToInt(b.Addr == duplicateAddr)
	if o.registrations[b.ID].directory != b.Directory {
		o.registrations[b.ID] = registration{b.Directory, epoch}
	}
	at := o.w.broker(b.ID)
	if at.p == nil || at.p.incarnationID != b.Incarnation {
		return // the registering process has died, so the controller still does not know of later losses
	}
	if r := &o.w.diskRollback; r.broker == at && r.registeredAt == 0 {
		r.registeredAt = o.w.now
	}
	for _, m := range at.replicaModels {
		m.hasUnreportedDataLoss = false
	}
	for _, p := range o.livePartitions {
		p.needsInvariantCheck = true
	}
}

// onFollowerLogMatchesLeader is called when a leader has found that a follower's log is a prefix of
// its own. The follower then belongs to the leader's history version.
func (o *invariantChecker) onFollowerLogMatchesLeader(c *simReplica, follower partition.BrokerID) {
	p := c.model.partition
	if m := o.w.broker(follower).replicaModels[c.ID]; m != nil && m.historyVersion != p.historyVersion && c.Leader != nil && c.Leader.Epoch() >= p.lastDataLossEpoch {
		m.historyVersion = p.historyVersion
		if q := o.w.broker(follower).p; q != nil && q.findReplica(c.ID) != nil {
			o.markReplicaChanged(q.findReplica(c.ID))
		}
	}
}

// onPartitionDeleted stops checking a partition whose topic was deleted. Its model is kept, because
// its replicas keep running until their brokers apply the deletion.
func (o *invariantChecker) onPartitionDeleted(id partition.ID, index log.Offset) {
	o.w.trace("deleted", 0, int64(id.Partition), int64(index))
	p := o.partitionModel(id)
	p.deleted, p.needsInvariantCheck = true, false
	p.recordAssignment(index, nil)
	i := slices.Index(o.livePartitionIDs, id)
	o.livePartitionIDs, o.livePartitions = slices.Delete(o.livePartitionIDs, i, i+1), slices.Delete(o.livePartitions, i, i+1)
}

// partitionModel returns the model of a partition, creating it if necessary, and marks it for
// checking.
func (o *invariantChecker) partitionModel(id partition.ID) *partitionModel {
	p := o.partitions[id]
	if p == nil {
		topic, _ := o.metadata.TopicByID(id.Topic)
		p = &partitionModel{
			w: o.w, name: topic.Config.Name + "/" + string(rune('0'+id.Partition)), syncsBeforeAck: topic.Config.Durability == partition.Synced,
			compacted:   topic.Config.Compact,
			seenBatches: make(map[batchPosition]batchInfo), leaders: make(map[log.Epoch]leaderIdentity),
			committedOffsetByChecksum: make(map[uint64]log.Offset), sentBatches: make(map[uint64]*sentBatch), lastCommittedIndexByStream: make(map[*producerStream]int),
		}
		o.partitions[id] = p
		o.w.startConsumers(id, p)
		o.livePartitions, o.livePartitionIDs = append(o.livePartitions, p), append(o.livePartitionIDs, id)
	}
	p.needsInvariantCheck = true
	return p
}

// checkMetadataHash checks that all processes have the same metadata table after the same entry
// (I31). It hashes only every eighth entry.
func (o *invariantChecker) checkMetadataHash(p *brokerProcess) {
	i := int(p.metadata.Offset()) - 1
	if i%8 != 0 {
		return
	}
	h := p.metadata.Hash()
	if o.metadataHashes[i] == 0 {
		o.metadataHashes[i] = h
	} else if o.metadataHashes[i] != h {
		o.w.reportViolation("I31", "broker %d has another table at %d than others had", p.id, i+1)
	}
}

// checkQuorumLeader checks that no other voter has led the quorum in a term that this process leads
// (I30).
func (o *invariantChecker) checkQuorumLeader(p *brokerProcess) {
	st := p.quorumEngine.Status()
	if st.Role != quorum.Leader {
		return
	}
	self := quorum.Member{ID: p.id, Directory: p.dir.ID()}
	if other, ok := o.quorumLeaders[st.Term]; !ok {
		o.controllerElectedAt = o.w.now
	} else if other != self {
		o.w.reportViolation("I30", "voters %d and %d both lead in term %d", other.ID, p.id, st.Term)
	}
	o.quorumLeaders[st.Term] = self
}

// onBecomeLeader checks a replica that has just become leader. Only one incarnation of one broker
// may lead each epoch (I7).
func (o *invariantChecker) onBecomeLeader(c *simReplica) {
	p := c.model.partition
	r := leaderIdentity{int(c.p.id), c.p.broker.incarnation}
	if other, ok := p.leaders[c.State.Epoch]; ok && other != r {
		o.w.reportViolation("I7", "broker %d in its life %d leads %s in epoch %d, as broker %d did in its life %d",
			r.broker, r.incarnation, p.name, c.State.Epoch, other.broker, other.incarnation)
	}
	p.leaders[c.State.Epoch] = r
	o.checkLeaderLogStart(c)
	o.resolveUncertainKeysFromLeader(c)
	o.checkCompactedLog(c)
	o.markReplicaChanged(c)
}

// onLeaderAppend checks that a replica appends only in an epoch that it leads (I7).
func (o *invariantChecker) onLeaderAppend(c *simReplica, epoch log.Epoch) {
	if r := (leaderIdentity{int(c.p.id), c.p.broker.incarnation}); c.model.partition.leaders[epoch] != r {
		o.w.reportViolation("I7", "broker %d appends to %s in epoch %d, which it does not lead", c.p.id, c.model.partition.name, epoch)
	}
	o.markReplicaChanged(c)
}

// markReplicaChanged queues a replica for checking after the current event.
func (o *invariantChecker) markReplicaChanged(c *simReplica) {
	if !c.invariantCheckPending {
		c.invariantCheckPending = true
		o.changedReplicas = append(o.changedReplicas, c)
	}
}

// checkOfflineCause checks that a process goes offline only because of an injected fault that
// affects the whole broker. Damage to one replica must disable only that replica, and a full disk
// must only cause writes to be rejected.
func (o *invariantChecker) checkOfflineCause(b *simBroker, err error) {
	if (!isInjectedError(err) || errors.Is(err, syscall.ENOSPC)) && !b.isExpectedDiskRejection(err) {
		o.w.reportViolation("disk", "broker %d goes offline for no fault of its disk: %v", b.id, err)
	}
}

// checkBootFailure checks that a process fails to start only because of an injected fault (I32).
func (o *invariantChecker) checkBootFailure(b *simBroker, err error) {
	if !isInjectedError(err) && !b.isExpectedDiskRejection(err) {
		o.w.reportViolation("I32", "broker %d does not start: %v", b.id, err)
	}
}

// isInjectedError reports whether err is a possible consequence of an injected fault.
func isInjectedError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, logtest.ErrCrashed) || errors.Is(err, errKilled) ||
		errors.Is(err, node.ErrSuperseded)
}

// onDataLossAlarm is called when a follower truncates below its high watermark (haltErr is nil), or
// halts because it is a complete replica that would have to restart its log. Either is a violation
// (I1, I3), and a flipped bit does not excuse it.
func (o *invariantChecker) onDataLossAlarm(c *simReplica, to log.Offset, haltErr error) {
	p := c.model.partition
	switch {
	case p.deleted || c.model.historyVersion != p.historyVersion:
	case haltErr != nil && o.w.diskRollback.hasStaleReplica(c.p.broker, p):
	case haltErr != nil:
		// A replica with stale metadata may wrongly consider itself complete. Halting is then
		// harmless.
		if st, _ := o.metadata.Partition(c.ID); slices.Contains(st.ISR, c.p.id) || slices.Contains(st.ELR, c.p.id) {
			o.w.reportViolation("I3", "broker %d: %v", c.p.id, haltErr)
		}
	default:
		o.w.reportViolation("I1", "broker %d cuts %s to %d, below its high watermark", c.p.id, p.name, to)
	}
}

// checkReadFailure checks that a failed read has a legitimate cause (I19).
func (o *invariantChecker) checkReadFailure(c *simReplica, from log.Offset, err error) {
	outside := from < c.Log.Start() || from > c.Log.End() // the log was trimmed or truncated after the request arrived
	switch {
	case outside && errors.Is(err, log.ErrOutOfRange), (c.Unusable.Load() || c.p.dead) && errors.Is(err, log.ErrClosed):
		return
	case c.model.segmentCorrupt, isInjectedError(err):
		return
	}
	o.w.reportViolation("I19", "broker %d cannot read %s at %d: %v", c.p.id, c.model.partition.name, from, err)
}

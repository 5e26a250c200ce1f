package replicatest

import (
	"bytes"
	"errors"
	"slices"
	"syscall"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/replica/quorum"
)

// An observer watches the entire cluster and checks the invariants. It takes no part in the
// protocol.
type observer struct {
	w                *World
	counts           Counts
	quorumEntries    [][]byte                            // committed quorum entries; entries[0] has index 1
	tableHashes      []uint64                            // hash of the metadata table after each entry; 0 if not computed
	table            *partition.Table                    // the metadata after all committed entries
	partitions       map[partition.ID]*partitionModel    // includes deleted partitions
	livePartitions   []*partitionModel                   // partitions that are not deleted, in creation order
	liveIDs          []partition.ID                      // IDs of livePartitions, in the same order
	changedReplicas  []*simReplica                       // replicas to check after the current event
	electionRequests map[partition.ID][]*electionRequest // unclean election requests that may still cause an election
	minISRLowered    map[partition.UUID]bool             // topics for which an operator has requested MinISR 1
	quorumLeaders    map[log.Epoch]partition.BrokerID    // by term
	brokerEpochs     map[partition.BrokerID]partition.BrokerEpoch
	registrations    map[partition.BrokerID]registration // first registration of each broker's most recently registered directory
}

// A registration pairs a data directory with the broker epoch at which it registered.
type registration struct {
	directory partition.UUID
	epoch     partition.BrokerEpoch
}

func newObserver(w *World) *observer {
	return &observer{
		w:                w,
		table:            partition.NewTable(),
		partitions:       make(map[partition.ID]*partitionModel),
		electionRequests: make(map[partition.ID][]*electionRequest),
		minISRLowered:    make(map[partition.UUID]bool),
		quorumLeaders:    make(map[log.Epoch]partition.BrokerID),
		brokerEpochs:     make(map[partition.BrokerID]partition.BrokerEpoch),
		registrations:    make(map[partition.BrokerID]registration),
	}
}

// onEntryCommitted is called when a process applies a quorum entry. All processes must apply the
// same entries, without gaps (I30).
func (o *observer) onEntryCommitted(p *process, index log.Offset, data []byte) {
	switch n := log.Offset(len(o.quorumEntries)); {
	case index > n+1:
		o.w.fail("I30", "broker %d applies entry %d, and nobody has applied %d", p.id, index, n+1)
	case index <= n:
		if !bytes.Equal(o.quorumEntries[index-1], data) {
			o.w.fail("I30", "broker %d applies another entry %d than others have", p.id, index)
		}
	default:
		o.quorumEntries = append(o.quorumEntries, slices.Clone(data))
		o.tableHashes = append(o.tableHashes, 0)
		if len(data) > 0 {
			o.applyEntry(index, data)
		}
	}
}

// checkRestoredSnapshot checks that a snapshot from which a process resumes covers only committed
// entries (I30), and equals the result of applying them (I31).
func (o *observer) checkRestoredSnapshot(p *process, index log.Offset, table *partition.Table) {
	if index > log.Offset(len(o.quorumEntries)) {
		o.w.fail("I30", "broker %d goes on from a snapshot of entry %d, and nobody has applied that", p.id, index)
		return
	}
	want := partition.NewTable()
	for i, data := range o.quorumEntries[:index] {
		if records, err := partition.DecodeRecords(data); err == nil && len(data) > 0 {
			want.Apply(log.Offset(i+1), records)
		}
	}
	if want.Hash() != table.Hash() || want.Offset() != table.Offset() {
		o.w.fail("I31", "broker %d goes on from a snapshot of entry %d that is not what the entries make", p.id, index)
	}
}

// applyEntry applies an entry to the observer's own table and checks the resulting partition
// changes. It is called when the first process applies the entry.
func (o *observer) applyEntry(index log.Offset, data []byte) {
	records, err := partition.DecodeRecords(data)
	if err != nil {
		o.w.fail("I31", "entry %d: %v", index, err)
		return
	}
	before := make(map[partition.ID]*partition.State)
	for _, id := range o.liveIDs {
		before[id], _ = o.table.Partition(id)
	}
	active := o.activeBrokers() // as of before this entry
	changes := o.table.Apply(index, records)
	for i, r := range records {
		if r, ok := r.(partition.RegisterBroker); ok && changes.Applied[i] {
			o.onBrokerRegistered(r.Broker, partition.BrokerEpoch(index))
		}
	}
	for _, id := range changes.Partitions {
		st, exists := o.table.Partition(id)
		if !exists {
			o.onPartitionDeleted(id, index)
			continue
		}
		p := o.partitionModel(id)
		o.w.trace("state", st.Leader, int64(st.Epoch), int64(st.PartitionEpoch))
		o.w.narrate("%v %v: leader %d epoch %d isr %v elr %v last %v", p.name, o.table.MinISR(id), st.Leader, st.Epoch, st.ISR, st.ELR, st.LastKnownELR)
		p.recordAssignment(index, st.Replicas)
		old := before[id]
		if old == nil {
			continue
		}
		o.checkChangeAfterRollback(id, p, old, st)
		o.checkReassignment(id, p, old, st)
		if st.PartitionEpoch <= old.PartitionEpoch || st.Epoch < old.Epoch {
			o.w.fail("I12", "%s goes from epoch %d, %d to %d, %d", p.name, old.Epoch, old.PartitionEpoch, st.Epoch, st.PartitionEpoch)
		}
		if st.Leader != old.Leader && st.Leader != partition.NoBroker {
			o.counts.Epochs++
			if b, ok := o.table.Broker(st.Leader); !ok || b.Fenced {
				o.w.fail("I2", "broker %d is elected for %s, and is fenced", st.Leader, p.name)
			}
			o.checkElection(id, p, old, st, active)
		}
	}
}

// onBrokerRegistered checks a new broker epoch (I11). The registration reports the broker's data
// losses to the controller, so from here on they no longer excuse an incomplete replica.
func (o *observer) onBrokerRegistered(b partition.Broker, epoch partition.BrokerEpoch) {
	if epoch <= o.brokerEpochs[b.ID] {
		o.w.fail("I11", "broker %d is registered as %d after %d", b.ID, epoch, o.brokerEpochs[b.ID])
	}
	o.brokerEpochs[b.ID] = epoch
	if o.registrations[b.ID].directory != b.Directory {
		o.registrations[b.ID] = registration{b.Directory, epoch}
	}
	at := o.w.broker(b.ID)
	if at.p == nil || at.p.incarnationID != b.Incarnation {
		return // the registering process has died, so the controller still does not know of later losses
	}
	if r := &o.w.rollback; r.broker == at && r.registeredAt == 0 {
		r.registeredAt = o.w.now
	}
	for _, m := range at.models {
		m.unreportedLoss = false
	}
	for _, p := range o.livePartitions {
		p.dirty = true
	}
}

// onLogsMatched is called when a leader has found that a follower's log is a prefix of its own. The
// follower then belongs to the leader's lineage.
func (o *observer) onLogsMatched(c *simReplica, follower partition.BrokerID) {
	p := c.model.partition
	if m := o.w.broker(follower).models[c.ID]; m != nil && m.lineage != p.lineage && c.Leader != nil && c.Leader.Epoch() >= p.lossyEpoch {
		m.lineage = p.lineage
		if q := o.w.broker(follower).p; q != nil && q.findReplica(c.ID) != nil {
			o.markChanged(q.findReplica(c.ID))
		}
	}
}

// onPartitionDeleted stops checking a partition whose topic was deleted. Its model is kept, because
// its replicas keep running until their brokers apply the deletion.
func (o *observer) onPartitionDeleted(id partition.ID, index log.Offset) {
	o.w.trace("deleted", 0, int64(id.Partition), int64(index))
	p := o.partitionModel(id)
	p.deleted, p.dirty = true, false
	p.recordAssignment(index, nil)
	i := slices.Index(o.liveIDs, id)
	o.liveIDs, o.livePartitions = slices.Delete(o.liveIDs, i, i+1), slices.Delete(o.livePartitions, i, i+1)
}

// partitionModel returns the model of a partition, creating it if necessary, and marks it for
// checking.
func (o *observer) partitionModel(id partition.ID) *partitionModel {
	p := o.partitions[id]
	if p == nil {
		topic, _ := o.table.TopicByID(id.Topic)
		p = &partitionModel{
			w: o.w, name: topic.Config.Name + "/" + string(rune('0'+id.Partition)), synced: topic.Config.Durability == partition.Synced,
			compacted:   topic.Config.Compact,
			seenBatches: make(map[chainKey]batchInfo), leaders: make(map[log.Epoch]leaderIdentity),
			committedOffsets: make(map[uint64]log.Offset), sentBatches: make(map[uint64]*sentBatch), lastSerials: make(map[*producerStream]int),
		}
		o.partitions[id] = p
		o.w.startConsumers(id, p)
		o.livePartitions, o.liveIDs = append(o.livePartitions, p), append(o.liveIDs, id)
	}
	p.dirty = true
	return p
}

// checkTableHash checks that all processes have the same metadata table after the same entry (I31).
// It hashes only every eighth entry.
func (o *observer) checkTableHash(p *process) {
	i := int(p.table.Offset()) - 1
	if i%8 != 0 {
		return
	}
	h := p.table.Hash()
	if o.tableHashes[i] == 0 {
		o.tableHashes[i] = h
	} else if o.tableHashes[i] != h {
		o.w.fail("I31", "broker %d has another table at %d than others had", p.id, i+1)
	}
}

// checkQuorumLeader checks that no other voter has led the quorum in a term that this process leads
// (I30).
func (o *observer) checkQuorumLeader(p *process) {
	st := p.engine.Status()
	if st.Role != quorum.Leader {
		return
	}
	if other, ok := o.quorumLeaders[st.Term]; ok && other != p.id {
		o.w.fail("I30", "voters %d and %d both lead in term %d", other, p.id, st.Term)
	}
	o.quorumLeaders[st.Term] = p.id
}

// onBecomeLeader checks a replica that has just become leader. Only one incarnation of one broker
// may lead each epoch (I7).
func (o *observer) onBecomeLeader(c *simReplica) {
	p := c.model.partition
	r := leaderIdentity{int(c.p.id), c.p.b.incarnation}
	if other, ok := p.leaders[c.State.Epoch]; ok && other != r {
		o.w.fail("I7", "broker %d in its life %d leads %s in epoch %d, as broker %d did in its life %d",
			r.broker, r.incarnation, p.name, c.State.Epoch, other.broker, other.incarnation)
	}
	p.leaders[c.State.Epoch] = r
	o.checkLeaderLogStart(c)
	o.resolveUncertainKeys(c)
	o.checkCompactedLog(c)
	o.markChanged(c)
}

// onLeaderAppend checks that a replica appends only in an epoch that it leads (I7).
func (o *observer) onLeaderAppend(c *simReplica, epoch log.Epoch) {
	if r := (leaderIdentity{int(c.p.id), c.p.b.incarnation}); c.model.partition.leaders[epoch] != r {
		o.w.fail("I7", "broker %d appends to %s in epoch %d, which it does not lead", c.p.id, c.model.partition.name, epoch)
	}
	o.markChanged(c)
}

// markChanged queues a replica for checking after the current event.
func (o *observer) markChanged(c *simReplica) {
	if !c.checkPending {
		c.checkPending = true
		o.changedReplicas = append(o.changedReplicas, c)
	}
}

// checkOfflineCause checks that a process goes offline only because of an injected fault that
// affects the whole broker. Damage to one replica must disable only that replica, and a full disk
// must only cause writes to be rejected.
func (o *observer) checkOfflineCause(b *broker, err error) {
	if (!isInjectedError(err) || errors.Is(err, syscall.ENOSPC)) && !b.isExpectedRejection(err) {
		o.w.fail("disk", "broker %d goes offline for no fault of its disk: %v", b.id, err)
	}
}

// checkBootFailure checks that a process fails to start only because of an injected fault (I32).
func (o *observer) checkBootFailure(b *broker, err error) {
	if !isInjectedError(err) && !b.isExpectedRejection(err) {
		o.w.fail("I32", "broker %d does not start: %v", b.id, err)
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
func (o *observer) onDataLossAlarm(c *simReplica, to log.Offset, haltErr error) {
	p := c.model.partition
	switch {
	case p.deleted || c.model.lineage != p.lineage:
	case haltErr != nil && o.w.rollback.isStale(c.p.b, p):
	case haltErr != nil:
		// A replica with stale metadata may wrongly consider itself complete. Halting is then
		// harmless.
		if st, _ := o.table.Partition(c.ID); slices.Contains(st.ISR, c.p.id) || slices.Contains(st.ELR, c.p.id) {
			o.w.fail("I3", "broker %d: %v", c.p.id, haltErr)
		}
	default:
		o.w.fail("I1", "broker %d cuts %s to %d, below its high watermark", c.p.id, p.name, to)
	}
}

// checkReadFailure checks that a failed read has a legitimate cause (I19).
func (o *observer) checkReadFailure(c *simReplica, from log.Offset, err error) {
	outside := from < c.Log.Start() || from > c.Log.End() // the log was trimmed or truncated after the request arrived
	switch {
	case outside && errors.Is(err, log.ErrOutOfRange), (c.Lost.Load() || c.p.dead) && errors.Is(err, log.ErrClosed):
		return
	case c.model.segmentCorrupt, isInjectedError(err):
		return
	}
	o.w.fail("I19", "broker %d cannot read %s at %d: %v", c.p.id, c.model.partition.name, from, err)
}

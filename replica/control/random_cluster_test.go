package control

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// stopBroker stops a broker, either cleanly or with a crash that may lose records from its page
// cache and disk.
func (w *randomCluster) stopBroker(p *brokerProcess) {
	if !p.up {
		return
	}
	p.up, p.cleanShutdownEpoch = false, 0
	if w.withProbability(25) {
		p.cleanShutdownEpoch = p.epoch
		return
	}
	wiped := w.withProbability(20)
	for id := range w.table.All() {
		topic, _ := w.table.TopicByID(id.Topic)
		held := w.replicaLogs(id)[p.ID-1]
		cut := w.rng.IntN(len(held) + 1)
		switch {
		case wiped:
			cut = 0
		case topic.Config.Durability != partition.Synced:
		case w.withProbability(30):
			p.possiblyIncompletePartitions = append(p.possiblyIncompletePartitions, id)
		default:
			continue
		}
		w.replicaLogs(id)[p.ID-1] = held[:cut:cut]
		p.lostRecords = true
	}
	if wiped {
		p.Directory, p.lostRecords = uuid(w.rng.IntN(1<<30)), true
	}
}

// bootBroker starts a stopped broker as a new incarnation.
func (w *randomCluster) bootBroker(p *brokerProcess) {
	if !p.up {
		p.up, p.epoch, p.Incarnation, p.wantsShutdown = true, 0, uuid(w.rng.IntN(1<<30)), false
	}
}

// registerOrHeartbeat sends a running broker's registration if it has no epoch, and otherwise a
// heartbeat.
func (w *randomCluster) registerOrHeartbeat(p *brokerProcess) {
	switch {
	case !p.up:
	case p.epoch == 0:
		w.send(w.newRequestInput(RegisterRequest{Release: upgrade.Release, Broker: p.Broker, PrevEpoch: p.cleanShutdownEpoch, Suspect: p.possiblyIncompletePartitions}))
	default:
		applied := w.table.Offset() - log.Offset(w.rng.IntN(2))
		w.send(w.newRequestInput(HeartbeatRequest{Broker: p.ID, Epoch: p.epoch, Applied: applied, WantFence: !w.faultsStopped && w.withProbability(2), WantStop: p.wantsShutdown, Full: p.diskFull}))
	}
}

// recordLeaderOrFollowerEpoch records that a replica has led or followed in an epoch, so the leader
// may rely on its log.
func (w *randomCluster) recordLeaderOrFollowerEpoch(id partition.ID, b partition.BrokerID, epoch log.Epoch) {
	w.lastLeaderOrFollowerEpoch[replicaID{id, b}] = epoch
}

// discardRandomReplicas picks random replicas to rebuild, and advances each as far as the metadata
// allows.
func (w *randomCluster) discardRandomReplicas() {
	for id, s := range w.table.All() {
		for _, b := range s.Replicas {
			if !w.isRunningAndRegistered(b) || w.withProbability(70) {
				continue
			}
			roleEpoch, ok := w.lastLeaderOrFollowerEpoch[replicaID{id, b}]
			if !ok {
				roleEpoch = log.NoEpoch
			}
			switch a := (&replica.Assignment{State: s, Registered: true}); a.NextRepairStep(b, roleEpoch) {
			case replica.RepairNotify:
				w.send(w.newRequestInput(replica.Discard{From: b, BrokerEpoch: w.brokerEpoch(b), ID: id, Epoch: roleEpoch}))
			case replica.RepairDiscard:
				w.replicaLogs(id)[b-1] = nil
				w.rebuildingReplicas[replicaID{id, b}] = true
			case replica.RepairWait:
			}
		}
	}
}

// isRunningAndRegistered reports whether a broker is running as the incarnation that the table has
// registered.
func (w *randomCluster) isRunningAndRegistered(id partition.BrokerID) bool {
	p := w.brokers[id-1]
	return p.up && p.epoch != 0 && p.epoch == w.brokerEpoch(id)
}

// actAsLeader simulates a broker in the partitions that it leads: it writes a record, lets
// followers catch up, and proposes a new ISR.
func (w *randomCluster) actAsLeader(p *brokerProcess) {
	for id, s := range w.table.All() {
		if s.Leader != p.ID || !w.isRunningAndRegistered(p.ID) {
			continue
		}
		w.recordLeaderOrFollowerEpoch(id, p.ID, s.Epoch)
		isr := s.ISR
		pending, waits := w.outstandingISRProposals[id]
		if waits && (pending.Epoch != s.Epoch || pending.PartitionEpoch < s.PartitionEpoch) {
			delete(w.outstandingISRProposals, id)
			waits = false
		}
		known := true
		for _, m := range pending.ISR {
			if waits && !slices.Contains(isr, m.ID) {
				isr = append(slices.Clone(isr), m.ID)
				known = known && w.brokerEpoch(m.ID) == m.Epoch // fetches by another incarnation do not count
			}
		}
		if known {
			w.appendRecord(id, s, isr)
		}
		logs := w.replicaLogs(id)
		for _, f := range s.Replicas {
			if w.isRunningAndRegistered(f) && (w.faultsStopped || w.withProbability(25)) {
				logs[f-1] = slices.Clone(logs[p.ID-1])
				w.recordLeaderOrFollowerEpoch(id, f, s.Epoch)
			}
		}
		switch {
		case waits:
			if w.faultsStopped || w.withProbability(15) {
				w.send(w.trackProposal(pending))
			}
		case w.faultsStopped || w.withProbability(60):
			w.proposeISR(id, s)
		}
	}
}

// appendRecord appends a record, which is acknowledged if all members of the maximal ISR receive
// it.
func (w *randomCluster) appendRecord(id partition.ID, s *partition.State, maximal []partition.BrokerID) {
	logs := w.replicaLogs(id)
	own := append(slices.Clone(logs[s.Leader-1]), s.Epoch)
	logs[s.Leader-1] = own
	if len(s.ISR) < w.table.MinISR(id) || slices.ContainsFunc(maximal, func(b partition.BrokerID) bool { return !w.isRunningAndRegistered(b) }) {
		return
	}
	for _, b := range maximal {
		logs[b-1] = slices.Clone(own)
		w.recordLeaderOrFollowerEpoch(id, b, s.Epoch)
	}
	w.ackedRecordEpochs[id] = slices.Clone(own)
}

// proposeISR proposes an ISR of replicas whose logs equal the leader's.
func (w *randomCluster) proposeISR(id partition.ID, s *partition.State) {
	req := replica.AlterISR{
		From: s.Leader, BrokerEpoch: w.brokerEpoch(s.Leader), ID: id, Epoch: s.Epoch, PartitionEpoch: s.PartitionEpoch, Recovered: s.Recovering,
	}
	logs := w.replicaLogs(id)
	var isr []partition.BrokerID
	for _, b := range slices.Sorted(slices.Values(s.Replicas)) {
		switch {
		case b == s.Leader:
		case !w.isRunningAndRegistered(b) || !slices.Equal(logs[b-1], logs[s.Leader-1]) || !w.faultsStopped && w.withProbability(20):
			continue
		}
		w.recordLeaderOrFollowerEpoch(id, b, s.Epoch)
		req.ISR = append(req.ISR, partition.Member{ID: b, Epoch: w.brokerEpoch(b)})
		isr = append(isr, b)
	}
	if slices.Equal(isr, s.ISR) && !s.Recovering {
		return
	}
	w.outstandingISRProposals[id] = req
	w.send(w.trackProposal(req))
}

// stepQuorum simulates the quorum, which commits or drops the proposal in flight.
func (w *randomCluster) stepQuorum() {
	switch {
	case len(w.recordsToCommitLate) > 0 && len(w.proposedRecords) == 0 && (w.faultsStopped || w.withProbability(50)):
		records := w.recordsToCommitLate
		w.recordsToCommitLate = nil
		w.commitAndCheck(records)
	case len(w.proposedRecords) == 0:
	case w.faultsStopped || w.withProbability(80):
		records := w.proposedRecords
		w.proposedRecords = nil
		w.commitAndCheck(records)
	default:
		if len(w.recordsToCommitLate) == 0 && w.withProbability(50) && !slices.ContainsFunc(w.proposedRecords, isCreateTopic) {
			w.recordsToCommitLate = w.proposedRecords // the records' preconditions make even this harmless
		}
		w.proposedRecords = nil
		w.stepController(Dropped{})
	}
	w.processOutputs()
}

// isCreateTopic identifies the one record that must not be committed late: it has no precondition
// that detects a topic that was created and deleted since. The real quorum rules this out, because
// it commits a proposal in the term in which it was made or never.
func isCreateTopic(r partition.Record) bool {
	_, creates := r.(partition.CreateTopic)
	return creates
}

// crashController replaces the controller with a new one. The proposal in flight is committed
// before the new controller leads, or never.
func (w *randomCluster) crashController() {
	if w.withProbability(50) {
		w.stepController(Resign{})
	}
	records := w.proposedRecords
	w.proposedRecords, w.logEndRequests = nil, nil
	w.controller = New(Config{}, w.table)
	if len(records) > 0 && w.withProbability(50) {
		w.commitAndCheck(records)
	}
	w.stepController(Lead{})
	w.processOutputs()
}

// commitAndCheck applies an entry and checks the new partition states against the simulated logs.
func (w *randomCluster) commitAndCheck(records []partition.Record) {
	before := maps.Collect(w.table.All())
	epochs := map[partition.BrokerID]partition.BrokerEpoch{}
	for _, b := range w.table.Brokers() {
		epochs[b.ID] = b.Epoch
	}
	w.committedEntries = append(w.committedEntries, records)

	w.cluster.commitRecords(records)
	for _, b := range w.table.Brokers() {
		require.GreaterOrEqual(w.t, b.Epoch, epochs[b.ID], "broker epoch (I11)")
		if p := w.brokers[b.ID-1]; b.Epoch != epochs[b.ID] {
			// A new broker epoch invalidates the process's registration. The process adopts the new
			// epoch below if it was the one that registered, and otherwise must register again.
			p.epoch = 0
			maps.DeleteFunc(w.lastLeaderOrFollowerEpoch, func(c replicaID, _ log.Epoch) bool { return c.broker == b.ID })
			if p.up && p.Incarnation == b.Incarnation {
				p.epoch, p.lostRecords, p.possiblyIncompletePartitions = b.Epoch, false, nil
			}
		}
	}
	for id, s := range w.table.All() {
		for _, b := range s.ISR {
			delete(w.rebuildingReplicas, replicaID{id, b})
		}
		w.checkNoAckedRecordsLost(id, before[id], s)
	}
}

// checkNoAckedRecordsLost checks invariants I2 and I3, and that the most complete replica wins an
// election when ISR and ELR are empty.
func (w *randomCluster) checkNoAckedRecordsLost(id partition.ID, old, s *partition.State) {
	logs := w.replicaLogs(id)
	if s.Recovering && (old == nil || !old.Recovering) {
		// An operator has given up the records that only other replicas had.
		won := logs[s.Leader-1]
		n := 0
		for n < len(won) && n < len(w.ackedRecordEpochs[id]) && won[n] == w.ackedRecordEpochs[id][n] {
			n++
		}
		w.ackedRecordEpochs[id] = w.ackedRecordEpochs[id][:n]
	}
	if old != nil && old.Leader != s.Leader && s.Leader != partition.NoBroker && len(old.ISR)+len(old.ELR) == 0 {
		won := logs[s.Leader-1]
		for _, b := range old.LastKnownELR {
			if w.brokers[s.Leader-1].lostRecords {
				break // it crashed after responding; its next registration will report that
			}
			require.GreaterOrEqual(w.t, slices.Compare(won, logs[b-1]), 0, "%v: %d was elected, %d has more", id, s.Leader, b)
		}
		w.ackedRecordEpochs[id] = w.ackedRecordEpochs[id][:min(len(w.ackedRecordEpochs[id]), len(won))]
	}
	for _, b := range slices.Concat(s.ISR, s.ELR) {
		if p := w.brokers[b-1]; !p.lostRecords {
			n := len(w.ackedRecordEpochs[id])
			require.GreaterOrEqual(w.t, len(logs[b-1]), n, "%v: %d of %+v lacks acknowledged records (I3)", id, b, *s)
			require.True(w.t, slices.Equal(w.ackedRecordEpochs[id], logs[b-1][:n]), "%v: %d of %+v differs from the acknowledged records (I1)", id, b, *s)
		}
	}
}

// stopFaultsAndCheckRecovery stops all faults and requires the cluster to recover without
// intervention.
func (w *randomCluster) stopFaultsAndCheckRecovery() {
	w.faultsStopped = true
	for _, p := range w.brokers {
		p.diskFull = false
		w.stopBroker(p) // restart, so that a replica that reported damage is queried again
		w.bootBroker(p)
	}
	w.controllerInbox = nil
	for range 60 {
		for _, p := range w.brokers {
			w.now = w.now.Add(25 * time.Millisecond)
			w.registerOrHeartbeat(p)
			w.actAsLeader(p)
			w.send(Tick{})
			for n := 0; len(w.controllerInbox)+len(w.proposedRecords)+len(w.recordsToCommitLate) > 0; n++ {
				require.Less(w.t, n, 10_000, "the controller never becomes idle")
				w.deliverQueuedInput()
				w.stepQuorum()
			}
		}
	}
	w.checkIdleInvariants()
	require.Empty(w.t, w.fencedBrokers())
	for id, s := range w.table.All() {
		require.NotEqual(w.t, partition.NoBroker, s.Leader, "%v %+v has no leader (I15)", id, *s)
		require.ElementsMatch(w.t, s.Replicas, s.ISR, "%v %+v (I15)", id, *s)
		require.Empty(w.t, s.Target, "%v: a reassignment never completes", id)
		require.False(w.t, s.Recovering, "%v is recovering for ever", id)
	}
	for _, topic := range w.table.Topics() {
		counts := make(map[int]bool)
		for _, s := range topic.Partitions {
			counts[len(s.Replicas)] = true
		}
		if len(counts) == 1 {
			require.Contains(w.t, counts, topic.Config.Replicas, "%s (C17)", topic.Config.Name)
		}
		if topic.Config.Name == OffsetsTopic {
			require.Equal(w.t, map[int]bool{3: true}, counts, "C16")
			require.Equal(w.t, 2, topic.Config.MinISR, "C16")
		}
	}
}

// sendAdminRequest sends a random admin request.
func (w *randomCluster) sendAdminRequest() {
	var all []partition.ID
	for id := range w.table.All() {
		all = append(all, id)
	}
	if len(all) == 0 {
		return
	}
	id := all[w.rng.IntN(len(all))]
	topic, _ := w.table.TopicByID(id.Topic)
	s := w.partitionState(id)
	switch w.rng.IntN(12) {
	case 0:
		w.send(w.newRequestInput(partition.DeleteTopicRequest{Name: topic.Config.Name}))
	case 1:
		w.send(w.newRequestInput(partition.AddPartitionsRequest{Topic: id.Topic, Total: len(topic.Partitions) + w.rng.IntN(2)}))
	case 2, 3:
		cfg := partition.TopicConfig{MinISR: 1 + w.rng.IntN(3), Retention: -1}
		w.send(w.newRequestInput(partition.AlterTopicRequest{Topic: id.Topic, Config: cfg}))
	case 4, 5, 6:
		// Keep the number of replicas, because the offsets topic must end up with three.
		to := brokerIDs(1, 2, 3, 4)
		w.rng.Shuffle(len(to), func(i, j int) { to[i], to[j] = to[j], to[i] })
		w.send(w.newRequestInput(partition.ReassignRequest{ID: id, Replicas: to[:max(1, min(len(s.Replicas), 3))]}))
	case 7:
		w.send(w.newRequestInput(partition.ReassignRequest{ID: id}))
	case 8, 9, 10:
		to := partition.BrokerID(w.rng.IntN(5))
		w.send(w.newRequestInput(partition.TransferRequest{ID: id, To: to}))
	case 11:
		if s.Leader == partition.NoBroker {
			w.send(w.newRequestInput(partition.ElectRequest{ID: id, To: partition.BrokerID(w.rng.IntN(5))}))
		}
	}
}

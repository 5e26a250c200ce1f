package replicatest

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/quorum"
)

// The "old directory" fault takes a snapshot of a running broker's disk. Later all brokers crash,
// and that broker restarts from the snapshot. Its replicas may remain in the ELR although they lack
// committed records, so the controller must elect another member (I35).
//
// The protocol guarantees nothing if a rolled-back voter has forgotten a vote that still matters,
// so the fault avoids that case. It also guarantees nothing if all more complete replicas stay
// unavailable, so the run ends early in that case.

// errFaultsExceedGuarantees ends a run whose faults exceed what the protocol tolerates. It is not a
// failure.
var errFaultsExceedGuarantees = errors.New("an old replica was elected, and no better one was available")

// A diskSnapshot is a broker's disk at an earlier time, with the checker's models of its replicas.
type diskSnapshot struct {
	disk               *logtest.Disk
	originalDisk       *logtest.Disk
	quorumTerm         log.Epoch
	quorumIndex        log.Offset                     // the last entry that the broker had applied
	liveReplicaModels  map[partition.ID]*replicaModel // the broker's models, which keep changing after the snapshot
	savedReplicaModels map[partition.ID]replicaModel  // copies of those models at the time of the snapshot
}

// A diskRollback records that a broker was restored from a disk snapshot. A run has at most one.
type diskRollback struct {
	broker          *simBroker
	registeredAt    time.Duration            // time of the first registration after the rollback; 0 if none yet
	stalePartitions map[*partitionModel]bool // partitions in which the controller may still trust the old replica

	// A new controller begins an election as soon as any member of the ELR counts as active, which may be
	// before the broker registers. For such elections, earlyElections holds the time of that takeover.
	earlyElections map[*partitionModel]time.Duration
}

// snapshotThenRollBackDisk injects the "old directory" fault.
func (w *World) snapshotThenRollBackDisk(f Fault, b *simBroker) {
	if w.diskRollback.broker != nil || b.p == nil || b.diskCorruptOrRolledBack || b.anyReplica(isDamagedOrChanging) {
		return
	}
	disk, err := b.disk.Clone(dataDir, log.NewMemFS())
	if err == nil {
		err = disk.SyncDir(filepath.Dir(dataDir))
	}
	if err != nil {
		w.reportViolation("disk", "snapshot of broker %d: %v", b.id, err)
		return
	}
	s := &diskSnapshot{disk: disk, originalDisk: b.disk, quorumTerm: b.p.quorumEngine.Status().Term, quorumIndex: b.p.lastAppliedIndex, liveReplicaModels: maps.Clone(b.replicaModels), savedReplicaModels: make(map[partition.ID]replicaModel)}
	for id, m := range b.replicaModels {
		state := *m
		state.batches = slices.Clone(m.batches)
		s.savedReplicaModels[id] = state
	}
	w.schedule(f.For, nil, noPrecondition, "restore", func() {
		if w.faultsEnded || !w.canRestoreDiskSnapshot(b, s) || !w.quorumSurvivesRollback(b, s) {
			return
		}
		w.killAllBrokers(false, f)
		if w.canRestoreDiskSnapshot(b, s) { // check again, because killing a broker may have destroyed data
			w.restoreDisk(b, s)
		}
	})
}

// isDamagedOrChanging reports whether a replica is affected by another fault, or is in the middle
// of a change.
func isDamagedOrChanging(m *replicaModel) bool {
	return m.isDamaged() || m.hasUnreportedDataLoss || m.removing || m.discarding || m.resetting || m.truncatingTo != nil || m.historyVersion != m.partition.historyVersion
}

// canRestoreDiskSnapshot reports whether restoring the snapshot would be the only damage to any
// disk.
func (w *World) canRestoreDiskSnapshot(b *simBroker, s *diskSnapshot) bool {
	if w.diskRollback.broker != nil || b.disk != s.originalDisk || !maps.Equal(b.replicaModels, s.liveReplicaModels) {
		return false
	}
	for _, m := range s.savedReplicaModels {
		if m.historyVersion != m.partition.historyVersion {
			return false
		}
	}
	return !slices.ContainsFunc(w.brokers, func(o *simBroker) bool { return o.diskCorruptOrRolledBack || o.anyReplica(isDamagedOrChanging) })
}

// quorumSurvivesRollback reports whether the metadata stays safe if b forgets all raft state
// written since the snapshot. For a voter, this requires that no election has started since, that
// the voters have not changed, and that all voters have applied all committed entries.
func (w *World) quorumSurvivesRollback(b *simBroker, s *diskSnapshot) bool {
	if !b.mayVote() {
		return true
	}
	return w.canLoseVote(b) && b.isVoter && w.checker.members.changedAt <= s.quorumIndex && !slices.ContainsFunc(w.brokers, func(o *simBroker) bool {
		if !o.isVoter || o.p == nil {
			return o.isVoter
		}
		st := o.p.quorumEngine.Status()
		return st.Term != s.quorumTerm || int(st.Applied) != len(w.checker.quorumEntries)
	})
}

func (w *World) restoreDisk(b *simBroker, s *diskSnapshot) {
	w.trace("restored", b.id, 0, 0)
	w.checker.counts.DisksRolledBack++
	w.diskRollback = diskRollback{broker: b, stalePartitions: make(map[*partitionModel]bool)}
	b.disk, b.diskCorruptOrRolledBack = s.disk, true // an operator replaces the disk if the broker rejects it
	b.closedLogs = false
	for id, m := range s.savedReplicaModels {
		b.keepModelOfLostReplica(id, b.replicaModels[id])
		b.replicaModels[id] = &m
		w.diskRollback.stalePartitions[m.partition] = true
	}
}

// hasStaleReplica reports whether b's replica of p comes from the snapshot, and the controller may
// not know that yet.
func (r *diskRollback) hasStaleReplica(b *simBroker, p *partitionModel) bool {
	return r.broker == b && r.stalePartitions[p]
}

// isExpectedDiskRejection reports whether err is the broker's justified rejection of a disk that
// was corrupted or rolled back.
func (b *simBroker) isExpectedDiskRejection(err error) bool {
	return b.diskCorruptOrRolledBack && (errors.Is(err, quorum.ErrCorrupt) || b.w.diskRollback.broker == b && errors.Is(err, replica.ErrOldDirectory))
}

// isRegistered reports whether the metadata holds the registration of the broker's running process.
func (o *invariantChecker) isRegistered(b *simBroker) bool {
	at, _ := o.metadata.Broker(b.id)
	return b.p != nil && b.p.incarnationID == at.Incarnation
}

// noteEarlyElections is called at the rolled-back broker's first registration, with the partitions and the
// active brokers before it.
func (o *invariantChecker) noteEarlyElections(before map[partition.ID]*partition.State, active map[partition.BrokerID]bool) {
	r := &o.w.diskRollback
	isActive := func(b partition.BrokerID) bool { return active[b] }
	r.earlyElections = make(map[*partitionModel]time.Duration)
	for id, p := range o.partitions {
		if st := before[id]; st != nil && len(st.ISR) == 0 && slices.ContainsFunc(st.ELR, isActive) {
			r.earlyElections[p] = o.controllerElectedAt
		}
	}
}

// electionBeganAt returns the earliest time from which the controller has waited for p's log ends.
func (r *diskRollback) electionBeganAt(p *partitionModel) time.Duration {
	if at, ok := r.earlyElections[p]; ok {
		return at
	}
	return r.registeredAt
}

// checkChangeAfterRollback checks a state change of a partition that has a rolled-back replica. The
// replica stops being stale once its broker has registered and it has either rejoined the ISR or
// lost its eligibility.
func (o *invariantChecker) checkChangeAfterRollback(id partition.ID, p *partitionModel, old, st *partition.State) {
	r := &o.w.diskRollback
	if !r.stalePartitions[p] {
		return
	}
	elected := st.Leader != old.Leader && st.Leader != partition.NoBroker
	if elected && !slices.Contains(old.ISR, st.Leader) {
		o.checkElectionAfterRollback(id, p, st)
	}
	joined := slices.Contains(st.ISR, r.broker.id) && !slices.Contains(old.ISR, r.broker.id)
	eligible := slices.Contains(slices.Concat(st.ISR, st.ELR, st.LastKnownELR), r.broker.id)
	if o.isRegistered(r.broker) && (joined || !eligible) {
		delete(r.stalePartitions, p)
	}
}

// checkElectionAfterRollback checks an election from outside the ISR (I35). Within a session
// timeout of the election's beginning, the controller cannot have given up waiting for the replicas'
// log ends, so it must have compared every member of the ELR. Any other election of an incomplete
// replica ends the run with errFaultsExceedGuarantees.
func (o *invariantChecker) checkElectionAfterRollback(id partition.ID, p *partitionModel, st *partition.State) {
	w, r := o.w, &o.w.diskRollback
	leader := w.broker(st.Leader)
	m := leader.replicaModels[id]
	if m != nil && m.committedPrefixEnd() >= p.highWatermark && m.logStart >= p.deletedBelow && (!p.syncsBeforeAck || m.flushedOffset >= p.highWatermark) {
		return
	}
	prefix := m != nil && m.committedPrefixEnd() == m.logEnd() && m.logEnd() < p.highWatermark
	stable := !slices.ContainsFunc(w.brokers, func(b *simBroker) bool { return b.anyReplica(isDamagedOrChanging) })
	if leader == r.broker && o.isRegistered(leader) && w.now < r.electionBeganAt(p)+sessionTimeout && prefix && stable {
		for _, other := range st.ELR {
			if better := w.broker(other).replicaModels[id]; better != nil && better.committedPrefixEnd() >= p.highWatermark {
				w.reportViolation("I35", "broker %d is elected for %s with an old log that ends at %d; broker %d has all committed records, up to %d",
					leader.id, p.name, m.logEnd(), other, p.highWatermark)
			}
		}
	}
	if w.err == nil {
		w.err = errFaultsExceedGuarantees
		o.counts.RunsEndedEarly++
	}
}

// checkIncompleteReplicaReport checks that the controller reports only rolled-back replicas as
// lacking committed records (I36).
func (o *invariantChecker) checkIncompleteReplicaReport(b partition.BrokerID, id partition.ID) {
	o.counts.IncompleteReplicas++
	if p := o.partitions[id]; o.w.diskRollback.broker != o.w.broker(b) && p.historyVersion == 0 && !p.deleted {
		o.w.reportViolation("I36", "broker %d is said to lack committed records of %s, and its directory is not old", b, p.name)
	}
}

// onFollowerSavedLostRecords fails the run when a follower saves committed records that its leader
// lacks (I36). Such a report is always wrong, because a run ends before a real loss of that kind
// can occur.
func (o *invariantChecker) onFollowerSavedLostRecords(b *simBroker, id partition.ID, file string) {
	if p := o.partitions[id]; !p.deleted {
		o.w.reportViolation("I36", "broker %d reports that the leader of %s lacks committed records, and saves them in %s", b.id, p.name, file)
	}
}

// handleStaleRegistration takes the process offline if its data directory has already registered
// with a higher start count.
func (p *brokerProcess) handleStaleRegistration() {
	registered, _ := p.metadata.Broker(p.id)
	if err := p.dir.HandleStaleRegistration(registered, slices.Equal(p.w.config.voters, []partition.BrokerID{p.id})); err != nil {
		p.Offline(err)
	}
}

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

// errNoGuarantee ends a run whose faults exceed what the protocol tolerates. It is not a failure.
var errNoGuarantee = errors.New("an old replica was elected, and no better one was available")

// A diskSnapshot is a broker's disk at an earlier time, with the observer's models of its replicas.
type diskSnapshot struct {
	disk        *logtest.Disk
	source      *logtest.Disk
	term        log.Epoch
	liveModels  map[partition.ID]*replicaModel // the broker's models, which keep changing after the snapshot
	savedModels map[partition.ID]replicaModel  // copies of those models at the time of the snapshot
}

// A rollback records that a broker was restored from a disk snapshot. A run has at most one.
type rollback struct {
	broker       *broker
	registeredAt time.Duration            // time of the first registration after the rollback; 0 if none yet
	stale        map[*partitionModel]bool // partitions in which the controller may still trust the old replica
}

// snapshotThenRollBack injects the "old directory" fault.
func (w *World) snapshotThenRollBack(f Fault, b *broker) {
	if w.rollback.broker != nil || b.p == nil || b.diskTainted || b.anyReplica(isUnstable) {
		return
	}
	disk, err := b.disk.Clone(dataDir, log.NewMemFS())
	if err == nil {
		err = disk.SyncDir(filepath.Dir(dataDir))
	}
	if err != nil {
		w.fail("disk", "snapshot of broker %d: %v", b.id, err)
		return
	}
	s := &diskSnapshot{disk: disk, source: b.disk, term: b.p.engine.Status().Term, liveModels: maps.Clone(b.models), savedModels: make(map[partition.ID]replicaModel)}
	for id, m := range b.models {
		state := *m
		state.batches = slices.Clone(m.batches)
		s.savedModels[id] = state
	}
	w.schedule(f.For, nil, needsNothing, "restore", func() {
		if w.faultsEnded || !w.canRestore(b, s) || !w.quorumSurvivesRollback(b, s) {
			return
		}
		w.killAll(false, f)
		if w.canRestore(b, s) { // check again, because killing a broker may have destroyed data
			w.restoreDisk(b, s)
		}
	})
}

// isUnstable reports whether a replica is affected by another fault, or is in the middle of a
// change.
func isUnstable(m *replicaModel) bool {
	return m.isDamaged() || m.unreportedLoss || m.removing || m.discarding || m.resetting || m.truncatingTo != nil || m.lineage != m.partition.lineage
}

// canRestore reports whether restoring the snapshot would be the only damage to any disk.
func (w *World) canRestore(b *broker, s *diskSnapshot) bool {
	if w.rollback.broker != nil || b.disk != s.source || !maps.Equal(b.models, s.liveModels) {
		return false
	}
	for _, m := range s.savedModels {
		if m.lineage != m.partition.lineage {
			return false
		}
	}
	return !slices.ContainsFunc(w.brokers, func(o *broker) bool { return o.diskTainted || o.anyReplica(isUnstable) })
}

// quorumSurvivesRollback reports whether the metadata stays safe if b forgets all raft state
// written since the snapshot. For a voter, this requires that no election has started since, and
// that all voters have applied all committed entries.
func (w *World) quorumSurvivesRollback(b *broker, s *diskSnapshot) bool {
	return !b.voter || w.canLoseVoter() && !slices.ContainsFunc(w.brokers, func(o *broker) bool {
		if !o.voter || o.p == nil {
			return o.voter
		}
		st := o.p.engine.Status()
		return st.Term != s.term || int(st.Applied) != len(w.observer.quorumEntries)
	})
}

func (w *World) restoreDisk(b *broker, s *diskSnapshot) {
	w.trace("restored", b.id, 0, 0)
	w.observer.counts.Restored++
	w.rollback = rollback{broker: b, stale: make(map[*partitionModel]bool)}
	b.disk, b.diskTainted = s.disk, true // an operator replaces the disk if the broker rejects it
	for id, m := range s.savedModels {
		b.retireModel(id, b.models[id])
		b.models[id] = &m
		w.rollback.stale[m.partition] = true
	}
}

// isStale reports whether b's replica of p comes from the snapshot, and the controller may not know
// that yet.
func (r *rollback) isStale(b *broker, p *partitionModel) bool { return r.broker == b && r.stale[p] }

// isExpectedRejection reports whether err is the broker's justified rejection of a disk that was
// corrupted or rolled back.
func (b *broker) isExpectedRejection(err error) bool {
	return b.diskTainted && (errors.Is(err, quorum.ErrCorrupt) || b.w.rollback.broker == b && errors.Is(err, replica.ErrOldDirectory))
}

// isRegistered reports whether the metadata holds the registration of the broker's running process.
func (o *observer) isRegistered(b *broker) bool {
	at, _ := o.table.Broker(b.id)
	return b.p != nil && b.p.incarnationID == at.Incarnation
}

// checkChangeAfterRollback checks a state change of a partition that has a rolled-back replica. The
// replica stops being stale once its broker has registered and it has either rejoined the ISR or
// lost its eligibility.
func (o *observer) checkChangeAfterRollback(id partition.ID, p *partitionModel, old, st *partition.State) {
	r := &o.w.rollback
	if !r.stale[p] {
		return
	}
	elected := st.Leader != old.Leader && st.Leader != partition.NoBroker
	if elected && !slices.Contains(old.ISR, st.Leader) {
		o.checkElectionAfterRollback(id, p, st)
	}
	joined := slices.Contains(st.ISR, r.broker.id) && !slices.Contains(old.ISR, r.broker.id)
	eligible := slices.Contains(slices.Concat(st.ISR, st.ELR, st.LastKnownELR), r.broker.id)
	if o.isRegistered(r.broker) && (joined || !eligible) {
		delete(r.stale, p)
	}
}

// checkElectionAfterRollback checks an election from outside the ISR (I35). Within a session
// timeout of the rolled-back broker's registration, the controller cannot have given up waiting for
// log ends, so it must have compared every member of the ELR. Any other election of an incomplete
// replica ends the run with errNoGuarantee.
func (o *observer) checkElectionAfterRollback(id partition.ID, p *partitionModel, st *partition.State) {
	w, r := o.w, &o.w.rollback
	leader := w.broker(st.Leader)
	m := leader.models[id]
	if m != nil && m.matchedEnd() >= p.highWatermark && m.start >= p.deletedBelow && (!p.synced || m.flushed >= p.highWatermark) {
		return
	}
	prefix := m != nil && m.matchedEnd() == m.end() && m.end() < p.highWatermark
	stable := !slices.ContainsFunc(w.brokers, func(b *broker) bool { return b.anyReplica(isUnstable) })
	if leader == r.broker && o.isRegistered(leader) && w.now < r.registeredAt+sessionTimeout && prefix && stable {
		for _, other := range st.ELR {
			if better := w.broker(other).models[id]; better != nil && better.matchedEnd() >= p.highWatermark {
				w.fail("I35", "broker %d is elected for %s with an old log that ends at %d; broker %d has all committed records, up to %d",
					leader.id, p.name, m.end(), other, p.highWatermark)
			}
		}
	}
	if w.err == nil {
		w.err = errNoGuarantee
		o.counts.Unguaranteed++
	}
}

// checkReportedIncomplete checks that the controller reports only rolled-back replicas as lacking
// committed records (I36).
func (o *observer) checkReportedIncomplete(b partition.BrokerID, id partition.ID) {
	o.counts.Incomplete++
	if p := o.partitions[id]; o.w.rollback.broker != o.w.broker(b) && p.lineage == 0 && !p.deleted {
		o.w.fail("I36", "broker %d is said to lack committed records of %s, and its directory is not old", b, p.name)
	}
}

// onTailSaved fails the run when a follower saves committed records that its leader lacks (I36).
// Such a report is always wrong, because a run ends before a real loss of that kind can occur.
func (o *observer) onTailSaved(b *broker, id partition.ID, file string) {
	if p := o.partitions[id]; !p.deleted {
		o.w.fail("I36", "broker %d reports that the leader of %s lacks committed records, and saves them in %s", b.id, p.name, file)
	}
}

// handleStaleRegistration takes the process offline if its data directory has already registered
// with a higher start count.
func (p *process) handleStaleRegistration() {
	registered, _ := p.table.Broker(p.id)
	if err := p.dir.StaleRegistration(registered, slices.Equal(p.w.config.voters, []partition.BrokerID{p.id})); err != nil {
		p.Offline(err)
	}
}

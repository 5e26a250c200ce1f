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

// The fault "old directory" takes a snapshot of a running broker's disk. Later all brokers crash, and
// that one starts from the snapshot. It may stay in the ELR without some committed records, and the
// controller must then elect another member (I35).
//
// The protocol promises nothing if an old voter has forgotten a vote that still matters, so the fault
// avoids that. Nor does it if all better replicas stay away, so the seed ends there.

// errNoGuarantee ends a seed whose faults exceed what the protocol tolerates.
var errNoGuarantee = errors.New("an old replica was elected, and no better one was available")

// A snapshot is a broker's disk at an earlier time, with the observer's knowledge of it.
type snapshot struct {
	disk    *logtest.Disk
	source  *logtest.Disk
	term    log.Epoch
	mirrors map[partition.ID]*mirror // those of the running broker
	states  map[partition.ID]mirror  // their values at that time
}

// A rollback is the return of an old directory. A seed has at most one.
type rollback struct {
	broker     *broker
	registered time.Duration  // when it first registered afterwards; 0: not yet
	stale      map[*part]bool // the partitions in which the controller may still count on the old replica
}

func (w *World) oldDirectory(f Fault, b *broker) {
	if w.rollback.broker != nil || b.p == nil || b.rotten || b.has(unsettled) {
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
	s := &snapshot{disk: disk, source: b.disk, term: b.p.engine.Status().Term, mirrors: maps.Clone(b.mirrors), states: make(map[partition.ID]mirror)}
	for id, m := range b.mirrors {
		state := *m
		state.marks = slices.Clone(m.marks)
		s.states[id] = state
	}
	w.at(f.For, nil, always, "restore", func() {
		if w.calm || !w.mayRestore(b, s) || !w.quorumSurvives(b, s) {
			return
		}
		w.all(false, f)
		if w.mayRestore(b, s) { // some brokers lose data with their process
			w.restore(b, s)
		}
	})
}

// unsettled reports whether a copy is affected by another fault, or is in the middle of a change.
func unsettled(m *mirror) bool {
	return m.harmed() || m.lost || m.removes || m.discards || m.resets || m.cutting != nil || m.lineage != m.part.lineage
}

// mayRestore reports whether the snapshot would be the only harm to any disk.
func (w *World) mayRestore(b *broker, s *snapshot) bool {
	if w.rollback.broker != nil || b.disk != s.source || !maps.Equal(b.mirrors, s.mirrors) {
		return false
	}
	for _, m := range s.states {
		if m.lineage != m.part.lineage {
			return false
		}
	}
	return !slices.ContainsFunc(w.brokers, func(o *broker) bool { return o.rotten || o.has(unsettled) })
}

// quorumSurvives reports whether the metadata is safe if b forgets its promises since the snapshot: no
// election has begun, and all voters have all committed entries.
func (w *World) quorumSurvives(b *broker, s *snapshot) bool {
	return !b.voter || w.votersSuffice() && !slices.ContainsFunc(w.brokers, func(o *broker) bool {
		if !o.voter || o.p == nil {
			return o.voter
		}
		st := o.p.engine.Status()
		return st.Term != s.term || int(st.Applied) != len(w.watch.entries)
	})
}

func (w *World) restore(b *broker, s *snapshot) {
	w.note("restored", b.id, 0, 0)
	w.watch.counts.Restored++
	w.rollback = rollback{broker: b, stale: make(map[*part]bool)}
	b.disk, b.rotten = s.disk, true // an operator replaces the disk if the broker refuses it
	for id, m := range s.states {
		b.retire(id, b.mirrors[id])
		b.mirrors[id] = &m
		w.rollback.stale[m.part] = true
	}
}

// isOld reports whether b's replica of p is from the snapshot, and the controller may not know.
func (r *rollback) isOld(b *broker, p *part) bool { return r.broker == b && r.stale[p] }

// rightlyRefused reports whether err is a broker's refusal of a disk that was damaged or restored.
func (b *broker) rightlyRefused(err error) bool {
	return b.rotten && (errors.Is(err, quorum.ErrCorrupt) || b.w.rollback.broker == b && errors.Is(err, replica.ErrOldDirectory))
}

// isRegistered reports whether the metadata names the running process of a broker.
func (o *observer) isRegistered(b *broker) bool {
	at, _ := o.table.Broker(b.id)
	return b.p != nil && b.p.incarnation == at.Incarnation
}

// checkOldReplica checks a change of a partition that has an old replica.
func (o *observer) checkOldReplica(id partition.ID, p *part, old, st *partition.State) {
	r := &o.w.rollback
	if !r.stale[p] {
		return
	}
	elected := st.Leader != old.Leader && st.Leader != partition.NoBroker
	if elected && !slices.Contains(old.ISR, st.Leader) {
		o.checkOldElection(id, p, st)
	}
	joined := slices.Contains(st.ISR, r.broker.id) && !slices.Contains(old.ISR, r.broker.id)
	counts := slices.Contains(slices.Concat(st.ISR, st.ELR, st.LastKnownELR), r.broker.id)
	if o.isRegistered(r.broker) && (joined || !counts) {
		delete(r.stale, p)
	}
}

// checkOldElection checks an election from outside the ISR (I35). Within a session of the old broker's
// registration no ballot can have expired, so every member of the ELR must have been compared.
func (o *observer) checkOldElection(id partition.ID, p *part, st *partition.State) {
	w, r := o.w, &o.w.rollback
	leader := w.broker(st.Leader)
	m := leader.mirrors[id]
	if m != nil && m.matchedTo() >= p.hw && m.start >= p.deleted && (!p.synced || m.flushed >= p.hw) {
		return
	}
	prefix := m != nil && m.matchedTo() == m.end() && m.end() < p.hw
	unharmed := !slices.ContainsFunc(w.brokers, func(b *broker) bool { return b.has(unsettled) })
	if leader == r.broker && o.isRegistered(leader) && w.now < r.registered+session && prefix && unharmed {
		for _, other := range st.ELR {
			if better := w.broker(other).mirrors[id]; better != nil && better.matchedTo() >= p.hw {
				w.fail("I35", "broker %d is elected for %s with an old log that ends at %d; broker %d has all committed records, up to %d",
					leader.id, p.name, m.end(), other, p.hw)
			}
		}
	}
	if w.err == nil {
		w.err = errNoGuarantee
		o.counts.Unguaranteed++
	}
}

// reportedIncomplete checks that only an old replica is said to lack committed records (I36).
func (o *observer) reportedIncomplete(b partition.BrokerID, id partition.ID) {
	o.counts.Incomplete++
	if p := o.parts[id]; o.w.rollback.broker != o.w.broker(b) && p.lineage == 0 && !p.gone {
		o.w.fail("I36", "broker %d is said to lack committed records of %s, and its directory is not old", b, p.name)
	}
}

// savedTail checks that no follower reports the loss of committed records (I36). A seed ends before a
// real one.
func (o *observer) savedTail(b *broker, id partition.ID, file string) {
	if p := o.parts[id]; !p.gone {
		o.w.fail("I36", "broker %d reports that the leader of %s lacks committed records, and saves them in %s", b.id, p.name, file)
	}
}

// staleRegistration stops a process whose directory has registered with a later life.
func (p *process) staleRegistration() {
	registered, _ := p.table.Broker(p.id)
	if err := p.dir.StaleRegistration(registered, slices.Equal(p.w.setup.voters, []partition.BrokerID{p.id})); err != nil {
		p.Offline(err)
	}
}

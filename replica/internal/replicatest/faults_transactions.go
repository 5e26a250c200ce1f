package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// transactionFaultKinds lists the faults that only runs with transactions have. They take a replica
// out of service in the middle of a transaction, and sooner than a session timeout would.
var transactionFaultKinds = []faultKind{
	// Move the coordinators, and let the old ones hear of that late.
	{"depose", 20, func(w *World, f Fault, _ *simBroker) { w.deposeLeader(w.transactions.coordinatorID, f) }},
	{"strand", 20, duringTransaction((*World).strandLeader)},
	// Let a follower miss markers, for long enough that compaction may remove them.
	{"lag", 15, duringTransaction(func(w *World, f Fault, id partition.ID, st *partition.State) {
		w.stopFollower(id, st, randomDuration(f.newRand(), time.Second, 3*time.Second))
	})},
	{"orphan", 8, duringTransaction((*World).electReplicaThatMissedMarkers)},
}

// fencingInterval is how often a fault tells the controller that a broker refuses connections.
const fencingInterval = 25 * time.Millisecond

// duringTransaction returns a fault that waits briefly for a replicated partition with an open
// transaction, and passes that to inject.
func duringTransaction(inject func(*World, Fault, partition.ID, *partition.State)) func(*World, Fault, *simBroker) {
	var poll func(w *World, f Fault, left int)
	poll = func(w *World, f Fault, left int) {
		id, st := w.pickPartition(f, nil)
		switch {
		case st == nil || st.Leader == partition.NoBroker || len(st.ISR) < 2 || w.faultsEnded:
		case len(w.checker.partitions[id].transactions.undecided) > 0 || left == 0:
			inject(w, f, id, st)
		default:
			w.schedule(5*time.Millisecond, nil, noPrecondition, "look", func() { poll(w, f, left-1) })
		}
	}
	return func(w *World, f Fault, _ *simBroker) { poll(w, f, 20) }
}

// deposeLeader has a partition's leader fenced, and delays the end of its role.
func (w *World) deposeLeader(id partition.ID, f Fault) {
	st, ok := w.checker.metadata.Partition(id)
	if !ok || st.Leader == partition.NoBroker || w.faultsEnded {
		return
	}
	old := w.broker(st.Leader)
	delay := []*time.Duration{&old.roleUpdateDelay, &old.quorumMessageDelay}[f.newRand().IntN(2)]
	*delay = time.Second
	w.schedule(300*time.Millisecond, nil, noPrecondition, "in time", func() {
		old.roleUpdateDelay, old.quorumMessageDelay = 0, old.baseQuorumMessageDelay
	})
	old.fakeRefusedConnections(w.now+2*fencingInterval, fencingInterval)
}

// strandLeader lets a leader append batches and markers that no follower gets, and then deposes it.
func (w *World) strandLeader(f Fault, id partition.ID, st *partition.State) {
	duration := randomDuration(f.newRand(), 100*time.Millisecond, 450*time.Millisecond)
	for _, follower := range st.Replicas {
		w.transactions.unfetchableUntil[fetchRoute{id, st.Leader, follower}] = w.now + duration + 100*time.Millisecond
	}
	w.schedule(duration, nil, noPrecondition, "depose", func() { w.deposeLeader(id, f) })
}

// stopFollower keeps a follower from fetching a partition, and has it fenced briefly, so that the
// others go on without it.
func (w *World) stopFollower(id partition.ID, st *partition.State, duration time.Duration) partition.BrokerID {
	follower := st.ISR[(slices.Index(st.ISR, st.Leader)+1)%len(st.ISR)]
	for _, leader := range st.Replicas {
		w.transactions.unfetchableUntil[fetchRoute{id, leader, follower}] = w.now + duration
	}
	w.broker(follower).fakeRefusedConnections(w.now+2*fencingInterval, fencingInterval)
	return follower
}

// electReplicaThatMissedMarkers stops a follower while transactions end. It then has the other
// replicas fenced, and an operator requests an unclean election.
func (w *World) electReplicaThatMissedMarkers(_ Fault, id partition.ID, st *partition.State) {
	const missed, leaderless = 200 * time.Millisecond, 600 * time.Millisecond
	stale := w.stopFollower(id, st, missed+leaderless)
	w.schedule(missed, nil, noPrecondition, "forsake", func() {
		for _, r := range st.Replicas {
			if r != stale && !w.faultsEnded {
				w.broker(r).fakeRefusedConnections(w.now+leaderless, fencingInterval)
			}
		}
		w.electWhenLeaderless(id, 1, leaderless)
	})
}

// A fetchRoute identifies the fetches of one follower from one leader.
type fetchRoute struct {
	id               partition.ID
	leader, follower partition.BrokerID
}

// refusesFetch reports whether a fault keeps a follower from fetching.
func (w *World) refusesFetch(r fetchRoute) bool {
	return w.transactions != nil && !w.faultsEnded && w.now < w.transactions.unfetchableUntil[r]
}

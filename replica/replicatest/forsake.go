package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// leaveOnlyStaleReplica leaves a partition with only one reachable replica, which lacks the newest
// records. It isolates that replica long enough to drop out of the ISR, and then isolates all the
// others instead. An operator requests an unclean election unless the others return first.
func (w *World) leaveOnlyStaleReplica(f Fault) {
	id, st := w.pickPartition(f, func(st *partition.State) bool { return len(st.ISR) > 1 })
	if st == nil || st.Leader == partition.NoBroker {
		return
	}
	others := slices.Clone(st.Replicas)
	stale := others[f.newRand().IntN(len(others))]
	if stale == st.Leader {
		stale = others[(slices.Index(others, stale)+1)%len(others)]
	}
	others = slices.DeleteFunc(others, func(r partition.BrokerID) bool { return r == stale })
	if !w.hasQuorumWithout(others) {
		return
	}
	w.setIsolated(stale, true, 0)
	w.schedule(sessionTimeout+f.For/8, nil, needsNothing, "joined", func() {
		w.setIsolated(stale, false, 0)
		if w.faultsEnded {
			return
		}
		for _, r := range others {
			w.setIsolated(r, true, 0)
		}
		duration := 2*sessionTimeout + f.For/4
		w.schedule(duration, nil, needsNothing, "joined", func() {
			for _, r := range others {
				w.setIsolated(r, false, 0)
			}
		})
		w.electWhenLeaderless(id, f.size, duration)
	})
}

// electWhenLeaderless has an operator poll a partition for the given duration, and request an
// unclean election whenever it has no leader.
func (w *World) electWhenLeaderless(id partition.ID, size float64, duration time.Duration) {
	for i := range operatorPolls {
		w.schedule(duration*time.Duration(i+1)/operatorPolls, nil, needsNothing, "look", func() {
			if st, ok := w.observer.table.Partition(id); ok && !w.faultsEnded && st.Leader == partition.NoBroker {
				w.requestUncleanElection(id, st, size)
			}
		})
	}
}

// hasQuorumWithout reports whether a majority of the voters remains without the given brokers.
func (w *World) hasQuorumWithout(gone []partition.BrokerID) bool {
	left := 0
	for _, v := range w.config.voters {
		left += boolToInt(!slices.Contains(gone, v))
	}
	return left > len(w.config.voters)/2
}

// setIsolated disconnects a broker from the network or reconnects it. If size is at least 0.3,
// clients can still reach the broker. If it is at least 0.8, the broker's outgoing messages are
// still delivered too.
func (w *World) setIsolated(b partition.BrokerID, isolated bool, size float64) {
	for other := range partition.BrokerID(len(w.brokers) + 1) {
		if other != b && (other != 0 || size < 0.3) {
			w.network.setBlocked(b, other, isolated && size < 0.8)
			w.network.setBlocked(other, b, isolated)
		}
	}
}

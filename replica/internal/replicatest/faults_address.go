package replicatest

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// enableAddressFaults adds misdirected calls and one of three scenarios: a move of the cluster, an
// unrelated cluster, or a running copy. It must precede run, and changes the whole run of a seed.
func (w *World) enableAddressFaults() {
	rng := w.newStream(6)
	w.faults.kinds = append(slices.Clip(w.faults.kinds), staleNameFault, secondClusterCrash)
	w.faults.weights = append(w.faults.weights, staleNameFault.weight, secondClusterCrash.weight)
	copyWeight := 7
	if w.transactions != nil {
		copyWeight = 0 // the checker's state of transactions cannot be copied
	}
	start := randomDuration(rng, 300*time.Millisecond, 2*time.Second)
	w.minFaultDuration = start + randomDuration(rng, 2*time.Second, 7*time.Second)
	switch pickWeighted(rng, 1, 2, copyWeight) {
	case 0:
		w.faults.disable("voter", "duplicate") // both would need the new Voters on every machine
		w.schedule(start, nil, noPrecondition, "move", w.moveCluster)
	case 1:
		w.schedule(start, nil, noPrecondition, "unrelated", func() { w.startUnrelatedCluster(rng) })
	case 2:
		plan := w.randomCopyPlan(rng)
		w.config.earlierRelease = plan.earlierOriginal
		w.schedule(start, nil, noPrecondition, "copy", func() { w.startCopy(plan, rng) })
	}
}

// disable excludes kinds of fault from the run.
func (f *faultInjector) disable(names ...string) {
	for i, k := range f.kinds {
		if slices.Contains(names, k.name) {
			f.weights[i] = 0
		}
	}
}

// A staleName leads some of a cluster's calls to one address to a wrong machine.
type staleName struct {
	addr   string
	target *simBroker
	rate   float64 // fraction of the calls
	until  time.Duration
}

var staleNameFault = faultKind{"stale name", 15, func(w *World, f Fault, _ *simBroker) {
	rng := f.newRand()
	caller := w
	if w.other != nil && rng.IntN(2) == 0 {
		caller = w.other
	}
	caller.addStaleNames(rng, f.Broker, f.For)
}}

// addStaleNames misdirects the calls to one broker or to all. They reach either the brokers with
// the same IDs in the other cluster, or brokers with other IDs in either cluster.
func (w *World) addStaleNames(rng *rand.Rand, id partition.BrokerID, duration time.Duration) {
	if w.config.earlierRelease || (w.other != nil && w.other.config.earlierRelease) {
		return // only stamps protect from stale names
	}
	n := len(w.brokers)
	cluster, shift := w, 1+rng.IntN(n-1)
	if w.other != nil && rng.IntN(3) > 0 {
		cluster = w.other
		shift *= rng.IntN(3) / 2
	}
	all := rng.IntN(2) == 0
	rate := []float64{0.1, 0.5, 1}[rng.IntN(3)]
	for i, b := range w.brokers {
		if all || b.id == id {
			name := staleName{b.addr, cluster.brokers[(i+shift)%n], rate, w.now + duration}
			w.network.staleNames = append(w.network.staleNames, name)
		}
	}
}

// staleTarget returns the wrong machine that a call to addr reaches, or nil.
func (w *World) staleTarget(addr string) *simBroker {
	for _, name := range w.network.staleNames {
		if name.addr == addr && w.now < name.until && w.netRand.Float64() < name.rate {
			return name.target
		}
	}
	return nil
}

// moveCluster restarts the voters at new addresses. The other brokers stay put. Those that are
// registered also keep their outdated Voters, so they depend on invitations (rule A7).
func (w *World) moveCluster() {
	w.addrSuffix = "-moved"
	w.identityCounts.moves++
	for _, b := range w.brokers {
		if !b.mayVote() && w.checker.isRegistered(b) && b.p.membership.Epoch() != 0 {
			continue
		}
		b.kill(false, nil)
		b.votersSuffix = w.addrSuffix
		if b.mayVote() {
			b.addr += w.addrSuffix
		}
	}
}

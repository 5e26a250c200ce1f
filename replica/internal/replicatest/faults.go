package replicatest

import (
	"fmt"
	oldrand "math/rand"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// A Fault is one injected failure or one operator action.
type Fault struct {
	N      int                // sequence number within the run, starting at 1
	At     time.Duration      // virtual time at which the fault was generated
	Kind   string             // name of the fault kind, such as "crash"
	Broker partition.BrokerID // the affected broker, unless a trigger or the kind selects another
	Other  partition.BrokerID // the other end of the link, for a network fault
	For    time.Duration      // duration, for a fault that has one
	When   moment             // the protocol step that triggers the fault, if any
	Spared bool               // the fault was skipped; see [Options.Spare]

	seed      int64
	magnitude float64 // random value in [0, 1), interpreted by each kind
}

func (f Fault) String() string {
	return fmt.Sprintf("%3d %12v %-13s broker %d, other %d, %v, %.2f %s", f.N, f.At, f.Kind, f.Broker, f.Other, f.For, f.magnitude, f.When)
}

// A faultKind is one type of fault. weight is its relative frequency in the seeds that enable it.
type faultKind struct {
	name   string
	weight int
	inject func(w *World, f Fault, b *simBroker)
}

// faultKinds lists all kinds of fault. Changing its order or weights changes the run of every seed.
var faultKinds = slices.Concat(failureKinds, operatorActions)

// failureKinds lists the failures of processes, disks and the network.
var failureKinds = []faultKind{
	{"crash", 4, func(_ *World, _ Fault, b *simBroker) { b.kill(false, nil) }},
	{"power", 5, func(_ *World, f Fault, b *simBroker) { b.kill(true, f.powerLossRand()) }},
	// Crash in the middle of an upcoming disk operation.
	{"midway", 4, func(_ *World, f Fault, b *simBroker) { b.disk.Crash(1 + int(f.magnitude*f.magnitude*40)) }},
	{"all crash", 1, func(w *World, f Fault, _ *simBroker) { w.killAllBrokers(false, f) }},
	{"all power", 3, func(w *World, f Fault, _ *simBroker) { w.killAllBrokers(true, f) }},
	// Replace the disk with an empty one.
	{"wipe", 5, func(w *World, f Fault, b *simBroker) {
		if f.When == noTrigger {
			b = w.pickLaggingBrokerOrDefault(f, b)
		}
		w.wipeDisk(b, f.newRand().IntN(3) == 0)
	}},
	{"wipe twice", 3, (*World).wipeDiskTwice},
	{"duplicate", 2, (*World).startDuplicate},
	{"flip", 5, func(w *World, f Fault, b *simBroker) { w.flipReplicaBit(b, f) }},
	{"mislay", 5, func(w *World, f Fault, b *simBroker) { w.loseRandomReplica(b, f) }},
	{"rot", 2, func(w *World, f Fault, b *simBroker) { w.flipQuorumBit(b, f) }},
	{"old directory", 4, (*World).snapshotThenRollBackDisk},
	{"fail sync", 2, func(_ *World, f Fault, b *simBroker) {
		b.disk.Inject(logtest.Fault{Op: logtest.Sync | logtest.SyncDir, Nth: 1 + int(f.magnitude*6), Err: errInjectedIO})
	}},
	{"full", 2, fillDisk},
	{"hang", 2, func(w *World, f Fault, b *simBroker) { b.diskHungUntil = w.now + f.For }},
	{"pause", 4, func(w *World, f Fault, b *simBroker) { b.pausedUntil = w.now + f.For }},
	// Shift the wall clock by up to three hours in either direction.
	{"clock", 1, func(w *World, f Fault, b *simBroker) {
		b.clockSkew = time.Duration((f.magnitude - 0.5) * float64(6*time.Hour))
		w.faults.clientClockSkew = b.clockSkew / 2
	}},
	{"late", 6, func(w *World, f Fault, b *simBroker) { w.delayMetadata(f, b) }},
	{"slow disk", 3, func(w *World, f Fault, b *simBroker) {
		usual := b.flushLatency
		b.flushLatency = time.Duration(f.magnitude * float64(500*time.Millisecond))
		w.schedule(f.For, nil, noPrecondition, "fast disk", func() {
			if !w.faultsEnded { // usual may be the latency of an earlier fault
				b.flushLatency = usual
			}
		})
	}},
	// Kill the current controller.
	{"controller", 3, func(w *World, f Fault, _ *simBroker) {
		for _, b := range w.brokers {
			if b.isController() {
				b.kill(f.magnitude < 0.5, f.powerLossRand())
				return
			}
		}
	}},
	// Make the controller take leadership away from a broker that keeps running.
	{"step aside", 6, func(w *World, f Fault, b *simBroker) {
		if f.When == noTrigger {
			b = w.pickLeaderOrDefault(f, b)
		}
		if f.magnitude < 0.3 {
			b.reportDiskStall(f.For / 16)
		} else {
			b.fakeRefusedConnections(w.now+f.For/16, f.For/64)
		}
	}},
	{"stop", 3, func(_ *World, f Fault, b *simBroker) {
		if b.p != nil && b.p.stopIfShutdownApproved == nil {
			b.p.controlledShutdown(f.For)
		}
	}},
	// Block one link, in one or both directions.
	{"cut", 4, func(w *World, f Fault, b *simBroker) {
		w.network.setBlocked(b.id, f.Other, true)
		if f.magnitude < 0.5 {
			w.network.setBlocked(f.Other, b.id, true)
		}
		w.schedule(f.For, nil, noPrecondition, "joined", func() {
			w.network.setBlocked(b.id, f.Other, false)
			w.network.setBlocked(f.Other, b.id, false)
		})
	}},
	{"isolate", 3, func(w *World, f Fault, b *simBroker) {
		w.setIsolated(b.id, true, f.magnitude)
		w.schedule(f.For, nil, noPrecondition, "joined", func() { w.setIsolated(b.id, false, f.magnitude) })
	}},
	{"forsake", 4, func(w *World, f Fault, _ *simBroker) { w.isolateAllButStaleReplica(f) }},
	{"loss", 2, func(w *World, f Fault, _ *simBroker) {
		w.network.lossRate = f.magnitude * 0.3
		w.schedule(f.For, nil, noPrecondition, "no loss", func() { w.network.lossRate = 0 })
	}},
	// Duplicate requests.
	{"repeat", 2, func(w *World, f Fault, _ *simBroker) {
		w.network.duplicateRate = f.magnitude * 0.5
		w.schedule(f.For, nil, noPrecondition, "no repeat", func() { w.network.duplicateRate = 0 })
	}},
	{"fade", 6, func(w *World, f Fault, b *simBroker) { w.stallThenKill(f, b) }},
	{"stall", 6, func(w *World, f Fault, b *simBroker) { w.stallRandomLinks(f, b) }},
	// Delay some messages, which reorders them.
	{"disorder", 5, func(w *World, f Fault, _ *simBroker) {
		w.network.delayRate, w.network.maxExtraDelay = f.magnitude*0.5, f.For/2
		w.schedule(4*f.For, nil, noPrecondition, "order", func() { w.network.delayRate = 0 })
	}},
}

// A faultInjector generates the faults of one seed, from a random subset of the kinds and at a
// random rate.
type faultInjector struct {
	w               *World
	rng             *rand.Rand
	kinds           []faultKind
	weights         []int
	meanInterval    time.Duration
	generatedFaults []Fault
	awaitingTrigger []Fault       // faults whose trigger has not fired yet
	pendingSteps    []faultStep   // the next steps of the faults that have several
	clientClockSkew time.Duration // offset of the clients' clocks

	preferredTrigger moment // trigger of most faults, so that several coincide; may be noTrigger
}

func newFaultInjector(w *World, rng *rand.Rand) *faultInjector {
	f := &faultInjector{w: w, rng: rng, kinds: faultKinds}
	if w.transactions != nil {
		f.kinds = slices.Concat(faultKinds, transactionFaultKinds)
	}
	some := false
	for _, k := range f.kinds {
		weight := 0
		if rng.IntN(2) == 0 {
			weight, some = k.weight, true
		}
		f.weights = append(f.weights, weight)
	}
	if !some {
		f.weights[0] = 1
	}
	f.preferredTrigger = allFaultTriggers[pickWeighted(rng, 6, 3, 2, 1, 1, 2)]
	f.meanInterval = []time.Duration{60, 150, 400, 1000}[rng.IntN(4)] * time.Millisecond
	if w.transactions != nil { // a transaction needs several partitions at once
		f.meanInterval = max(f.meanInterval, 250*time.Millisecond)
	}
	return f
}

// scheduleNextFault generates and schedules the next fault. All its parameters are chosen up front,
// independently of the cluster's state, so that skipping other faults does not change it.
func (f *faultInjector) scheduleNextFault() {
	w, rng := f.w, f.rng
	n := len(w.brokers)
	wait := time.Duration(rng.ExpFloat64() * float64(f.meanInterval))
	fault := Fault{
		N: len(f.generatedFaults) + 1, Kind: f.kinds[pickWeighted(rng, f.weights...)].name,
		Broker: partition.BrokerID(1 + rng.IntN(n)), seed: rng.Int64(), magnitude: rng.Float64(),
	}
	fault.Other = partition.BrokerID(1 + (int(fault.Broker)+rng.IntN(n-1))%n)
	fault.For = time.Duration(rng.Float64() * float64([]time.Duration{100, 1000, 4000}[rng.IntN(3)]*time.Millisecond))
	fault.When = f.randomTrigger()
	w.schedule(wait, nil, noPrecondition, "fault", func() {
		if w.faultsEnded {
			return
		}
		fault.At, fault.Spared = w.now, w.opt.Spare[fault.N]
		f.generatedFaults = append(f.generatedFaults, fault)
		f.scheduleNextFault()
		if !fault.Spared {
			f.injectOnTrigger(fault)
		}
	})
}

// inject applies a fault, unless fault injection has ended.
func (f *faultInjector) inject(fault Fault) {
	w := f.w
	if w.faultsEnded {
		return
	}
	for _, k := range f.kinds {
		if k.name == fault.Kind {
			w.trace(k.name, fault.Broker, int64(fault.N), int64(fault.For))
			k.inject(w, fault, w.broker(fault.Broker))
		}
	}
}

// powerLossRand returns the generator that chooses which unsynced data a power failure loses. Nil
// means all of it.
func (f Fault) powerLossRand() *oldrand.Rand {
	if f.magnitude < 0.3 {
		return nil
	}
	return oldrand.New(oldrand.NewSource(f.seed))
}

func (w *World) killAllBrokers(powerLoss bool, f Fault) {
	for _, b := range w.brokers {
		b.kill(powerLoss, f.powerLossRand())
	}
}

// pickLeaderOrDefault usually returns the leader of a partition that the fault selects, and
// otherwise b.
func (w *World) pickLeaderOrDefault(f Fault, b *simBroker) *simBroker {
	if n := len(w.checker.livePartitionIDs); n > 0 && f.magnitude < 0.8 {
		if st, ok := w.checker.metadata.Partition(w.checker.livePartitionIDs[int(f.magnitude*100)%n]); ok && st.Leader != partition.NoBroker {
			return w.broker(st.Leader)
		}
	}
	return b
}

// pickLaggingBrokerOrDefault usually returns a broker with a replica outside both ISR and ELR, if
// there is one, and otherwise b.
func (w *World) pickLaggingBrokerOrDefault(f Fault, b *simBroker) *simBroker {
	for _, id := range w.checker.livePartitionIDs {
		st, ok := w.checker.metadata.Partition(id)
		if !ok {
			continue
		}
		for _, r := range st.Replicas {
			if f.magnitude < 0.7 && !slices.Contains(st.ISR, r) && !slices.Contains(st.ELR, r) {
				return w.broker(r)
			}
		}
	}
	return b
}

// delayMetadata temporarily delays either the quorum messages to a broker or its role updates.
func (w *World) delayMetadata(f Fault, b *simBroker) {
	rng := f.newRand()
	if rng.IntN(2) == 0 {
		b = w.broker(f.Other)
	}
	delay, duration := &b.roleUpdateDelay, 2*f.For
	if rng.IntN(2) == 0 {
		delay, duration = &b.quorumMessageDelay, f.For
	}
	usual := b.baseQuorumMessageDelay
	if delay == &b.roleUpdateDelay {
		usual = 0
	}
	*delay = max(usual, f.For/time.Duration(1+rng.IntN(8)))
	w.schedule(duration, nil, noPrecondition, "in time", func() { *delay = usual })
}

// reportDiskStall makes the broker's heartbeats report an unresponsive disk for the given duration.
func (b *simBroker) reportDiskStall(duration time.Duration) {
	p := b.p
	if p == nil {
		return
	}
	p.membership.Stall(true)
	p.heartbeatNow()
	b.w.schedule(duration, b, needsRunningProcess, "disk answers", func() {
		p.membership.Stall(false)
		p.heartbeatNow()
	})
}

// fakeRefusedConnections repeatedly tells the controller, until the given time, that this running
// broker refuses connections. The broker is thus fenced while its leaders and followers keep
// replicating.
func (b *simBroker) fakeRefusedConnections(until, interval time.Duration) {
	for _, c := range b.w.brokers {
		if b.p != nil && c.isController() {
			c.p.stepController(control.LinkBroken{Broker: b.id, Epoch: b.p.membership.Epoch()})
		}
	}
	if b.w.now < until {
		b.w.schedule(interval, nil, noPrecondition, "refused", func() { b.fakeRefusedConnections(until, interval) })
	}
}

func fillDisk(w *World, f Fault, b *simBroker) {
	b.disk.Limit(b.disk.Used() + reservedDiskBytes + int64(f.magnitude*8192))
	w.schedule(f.For, nil, noPrecondition, "room", func() { b.disk.Limit(-1) })
}

// A moment is a protocol step that can trigger a fault. A fault at a random time rarely breaks a
// protocol, whereas a fault in the middle of such a step does so much more often.
type moment string

const (
	noTrigger           moment = ""           // the fault is injected immediately
	triggerISRJoin      moment = "joining"    // a follower is proposed for the ISR
	triggerBecomeLeader moment = "leading"    // a replica becomes leader
	triggerTruncate     moment = "cutting"    // a follower is about to truncate its log
	triggerRegister     moment = "registered" // a broker has registered a new incarnation
	triggerFollowerAck  moment = "acking"     // a follower reports its flushed offset
)

// triggerTimeout is how long a fault waits for its trigger before it is injected anyway.
const triggerTimeout = 2 * time.Second

// allFaultTriggers lists all triggers, in the order of the weights that select them.
var allFaultTriggers = []moment{noTrigger, triggerISRJoin, triggerBecomeLeader, triggerTruncate, triggerRegister, triggerFollowerAck}

// randomTrigger chooses the trigger of a fault. It usually returns the seed's preferred trigger, if
// there is one. Otherwise noTrigger is the most likely result.
func (f *faultInjector) randomTrigger() moment {
	if f.preferredTrigger != noTrigger && f.rng.IntN(3) > 0 {
		return f.preferredTrigger
	}
	return allFaultTriggers[pickWeighted(f.rng, 8, 5, 2, 2, 1, 1)]
}

// injectOnTrigger injects a fault when its trigger fires, or immediately if it has none.
func (f *faultInjector) injectOnTrigger(fault Fault) {
	if fault.When == noTrigger {
		f.inject(fault)
		return
	}
	f.awaitingTrigger = append(f.awaitingTrigger, fault)
	f.w.schedule(triggerTimeout, nil, noPrecondition, "waited", func() {
		if i := slices.IndexFunc(f.awaitingTrigger, func(o Fault) bool { return o.N == fault.N }); i >= 0 {
			f.awaitingTrigger = slices.Delete(f.awaitingTrigger, i, i+1)
			f.inject(fault)
		}
	})
}

// triggerDelay returns the time between a fault's trigger and its injection, and whether the fault
// hits the peer instead of the triggering broker. The delay is often zero, so that the fault
// precedes the arrival of any message sent in the triggering step.
func (f Fault) triggerDelay() (after time.Duration, hitsPeer bool) {
	rng := rand.New(rand.NewPCG(uint64(f.seed), 2))
	if rng.IntN(3) > 0 {
		x := rng.Float64()
		after = time.Duration(x * x * float64(40*time.Millisecond))
	}
	return after, rng.IntN(4) == 0
}

// fireTrigger reports that a broker has reached a protocol step, and schedules the faults that wait
// for that step. Most of them hit that broker. peer is the other broker involved in the step, if
// any, and becomes the other end of a link fault.
func (f *faultInjector) fireTrigger(trigger moment, id, peer partition.BrokerID) {
	f.w.network.releaseStalls(f.w.broker(id), trigger)
	if len(f.awaitingTrigger) == 0 || f.w.faultsEnded {
		return
	}
	f.awaitingTrigger = slices.DeleteFunc(f.awaitingTrigger, func(fault Fault) bool {
		if fault.When != trigger {
			return false
		}
		fault.Broker = id
		if peer != id && peer != partition.NoBroker {
			fault.Other = peer
		} else if fault.Other == id {
			fault.Other = partition.BrokerID(1 + int(id)%len(f.w.brokers))
		}
		after, hitsPeer := fault.triggerDelay()
		if hitsPeer {
			fault.Broker, fault.Other = fault.Other, fault.Broker
		}
		f.w.schedule(after, nil, noPrecondition, "strike", func() { f.inject(fault) })
		return true
	})
}

// isolateAllButStaleReplica leaves a partition with only one reachable replica, which lacks the
// newest records. It isolates that replica long enough to drop out of the ISR, and then isolates
// all the others instead. An operator requests an unclean election unless the others return first.
func (w *World) isolateAllButStaleReplica(f Fault) {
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
	w.schedule(sessionTimeout+f.For/8, nil, noPrecondition, "joined", func() {
		w.setIsolated(stale, false, 0)
		if w.faultsEnded {
			return
		}
		for _, r := range others {
			w.setIsolated(r, true, 0)
		}
		duration := 2*sessionTimeout + f.For/4
		w.schedule(duration, nil, noPrecondition, "joined", func() {
			for _, r := range others {
				w.setIsolated(r, false, 0)
			}
		})
		w.electWhenLeaderless(id, f.magnitude, duration)
	})
}

// electWhenLeaderless has an operator poll a partition for the given duration, and request an
// unclean election whenever it has no leader.
func (w *World) electWhenLeaderless(id partition.ID, magnitude float64, duration time.Duration) {
	for i := range leaderlessPollsPerFault {
		w.schedule(duration*time.Duration(i+1)/leaderlessPollsPerFault, nil, noPrecondition, "look", func() {
			if st, ok := w.checker.metadata.Partition(id); ok && !w.faultsEnded && st.Leader == partition.NoBroker {
				w.requestUncleanElection(id, st, magnitude)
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

// setIsolated disconnects a broker from the network or reconnects it. If magnitude is at least 0.3,
// clients can still reach the broker. If it is at least 0.8, the broker's outgoing messages are
// still delivered too.
func (w *World) setIsolated(b partition.BrokerID, isolated bool, magnitude float64) {
	for other := range partition.BrokerID(len(w.brokers) + 1) {
		if other != b && (other != 0 || magnitude < 0.3) {
			w.network.setBlocked(b, other, isolated && magnitude < 0.8)
			w.network.setBlocked(other, b, isolated)
		}
	}
}

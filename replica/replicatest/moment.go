package replicatest

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A moment is a protocol step that can trigger a fault. A fault at a random time rarely breaks a
// protocol, whereas a fault in the middle of such a step does so much more often.
type moment string

const (
	noTrigger           moment = ""           // the fault is injected immediately
	triggerISRJoin      moment = "joining"    // a follower is proposed for the ISR
	triggerBecomeLeader moment = "leading"    // a replica becomes leader
	triggerTruncate     moment = "cutting"    // a follower is about to truncate its log
	triggerRegister     moment = "registered" // a broker has registered a new incarnation
	triggerAck          moment = "acking"     // a follower reports its flushed offset
)

// triggerTimeout is how long a fault waits for its trigger before it is injected anyway.
const triggerTimeout = 2 * time.Second

// moments lists all triggers, in the order of the weights that select them.
var moments = []moment{noTrigger, triggerISRJoin, triggerBecomeLeader, triggerTruncate, triggerRegister, triggerAck}

// randomTrigger chooses the trigger of a fault. It usually returns the seed's preferred trigger, if
// there is one. Otherwise noTrigger is the most likely result.
func (f *faultInjector) randomTrigger() moment {
	if f.preferredTrigger != noTrigger && f.rng.IntN(3) > 0 {
		return f.preferredTrigger
	}
	return moments[pickWeighted(f.rng, 8, 5, 2, 2, 1, 1)]
}

// injectOnTrigger injects a fault when its trigger fires, or immediately if it has none.
func (f *faultInjector) injectOnTrigger(fault Fault) {
	if fault.When == noTrigger {
		f.inject(fault)
		return
	}
	f.awaitingTrigger = append(f.awaitingTrigger, fault)
	f.w.schedule(triggerTimeout, nil, needsNothing, "waited", func() {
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
		f.w.schedule(after, nil, needsNothing, "strike", func() { f.inject(fault) })
		return true
	})
}

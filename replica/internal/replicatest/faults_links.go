package replicatest

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A linkScenario is the combination of faults in a run with enableLinkFaults.
type linkScenario uint8

const (
	onlyLinkFaults linkScenario = iota
	linkAndOtherFaults
	onlySlowness // no link is broken
)

// A linkFaultInjector breaks links in a series of episodes. The last episode outlasts all other faults.
type linkFaultInjector struct {
	w        *World
	rng      *rand.Rand
	scenario linkScenario
	history  []linkEpisode

	// initialISRs holds the ISRs at the start of the last episode, in a run without other faults. Their members
	// count for I54 even after the cluster has moved them to the ELR.
	initialISRs map[partition.ID][]partition.BrokerID
}

// A linkEpisode is the state of the links from one time until the next episode.
type linkEpisode struct {
	since time.Duration
	links brokenLinks
}

// messageSizeLimits are the sizes above which a broken link loses messages. Raft's heartbeats are smaller than
// all. The first loses most metadata entries, and the second only batches of entries and snapshots. The third is
// about an Ethernet frame, and the fourth passes all probes but the jumbo ones.
var messageSizeLimits = []int{200, 400, 1400, 4000}

// slownessKinds are the faults that must not move a leader (I55).
var slownessKinds = []faultKind{
	faultKindNamed("slow disk"),
	faultKindNamed("hang"),
	// Delay all messages, so that a round trip may exceed the timeout of a fetch, but not that of a probe.
	{"slow links", 3, func(w *World, f Fault, _ *simBroker) {
		w.network.delayRate = 1
		w.network.maxExtraDelay = time.Duration(f.magnitude * float64(probeTimeout/2-w.config.maxLatency))
		w.schedule(2*f.For, nil, noPrecondition, "order", func() { w.network.delayRate = 0 })
	}},
}

func faultKindNamed(name string) faultKind {
	return failureKinds[slices.IndexFunc(failureKinds, func(k faultKind) bool { return k.name == name })]
}

// enableLinkFaults adds half-broken links, and the checks of I54 and I55. It must precede run, and changes the whole
// run of a seed.
func (w *World) enableLinkFaults() {
	rng := w.newStream(7)
	w.config.monitorsLinks = true
	w.linkFaults = &linkFaultInjector{w: w, rng: rng, scenario: linkScenario(pickWeighted(rng, 5, 4, 1))}
	w.faults.meanInterval = max(w.faults.meanInterval, 400*time.Millisecond)
	switch w.linkFaults.scenario {
	case onlyLinkFaults:
		w.faults.meanInterval = 10_000 * time.Hour
		w.config.slowMessageRate = 0
	case onlySlowness:
		w.faults.kinds = slownessKinds
		w.faults.weights = slices.Repeat([]int{1}, len(slownessKinds))
		w.config.slowMessageRate = 0
	case linkAndOtherFaults:
	}
}

// start schedules the episodes, once the topics exist.
func (f *linkFaultInjector) start() {
	w, rng := f.w, f.rng
	if f.scenario == onlySlowness {
		w.minFaultDuration = w.now + 10*probeTimeout
		return
	}
	at := randomDuration(rng, 100*time.Millisecond, probeTimeout)
	for range rng.IntN(3) {
		w.schedule(at, nil, noPrecondition, "links break", f.breakLinks)
		at += randomDuration(rng, probeTimeout/3, 5*probeTimeout)
		w.schedule(at, nil, noPrecondition, "links heal", f.heal)
		at += randomDuration(rng, 0, 2*probeTimeout)
	}
	w.schedule(at, nil, noPrecondition, "links break", f.beginLastEpisode)
	w.minFaultDuration = w.now + at + randomDuration(rng, time.Millisecond, 4*probeTimeout)
}

func (f *linkFaultInjector) beginLastEpisode() {
	f.breakLinks()
	if f.scenario != onlyLinkFaults {
		return
	}
	f.initialISRs = make(map[partition.ID][]partition.BrokerID)
	for id, st := range f.w.checker.metadata.All() {
		f.initialISRs[id] = slices.Clone(st.ISR)
	}
}

func (f *linkFaultInjector) heal() { f.setLinks(nil) }

func (f *linkFaultInjector) setLinks(links brokenLinks) {
	f.w.logDiagnostic("broken links: %v", links)
	f.w.network.brokenLinks = links
	f.history = append(f.history, linkEpisode{f.w.now, links})
}

// breakLinks begins an episode with one or two faults.
func (f *linkFaultInjector) breakLinks() {
	links := make(brokenLinks)
	for range 1 + pickWeighted(f.rng, 3, 1) {
		f.addFault(links)
	}
	f.setLinks(links)
}

func (f *linkFaultInjector) addFault(links brokenLinks) {
	rng := f.rng
	host := f.pickHost()
	peer := f.pickHost()
	if peer == host {
		peer = 1 + host%partition.BrokerID(len(f.w.brokers))
	}
	noCalls := linkFault{undialable: true, failsFast: rng.IntN(2) == 0}
	sizeLimit := linkFault{maxBytes: messageSizeLimits[pickWeighted(rng, 2, 1, 4, 1)]}
	add := func(fault linkFault, matches func(from, to partition.BrokerID) bool) {
		for _, from := range f.w.brokers {
			for _, to := range f.w.brokers {
				if from != to && matches(from.id, to.id) {
					links[brokerPair{from.id, to.id}] = fault
				}
			}
		}
	}
	// inDirections extends a set of links to their opposites, or replaces it with them, or keeps it.
	direction := rng.IntN(3)
	inDirections := func(matches func(from, to partition.BrokerID) bool) func(from, to partition.BrokerID) bool {
		return func(from, to partition.BrokerID) bool {
			return direction != 0 && matches(from, to) || direction != 1 && matches(to, from)
		}
	}
	switch pickWeighted(rng, 4, 2, 3, 6, 3, 1, 1) {
	case 0: // nobody can dial the host
		add(noCalls, func(_, to partition.BrokerID) bool { return to == host })
	case 1: // the host can dial only some
		add(noCalls, func(from, to partition.BrokerID) bool { return from == host && (to == peer || rng.IntN(3) == 0) })
	case 2: // one link loses large messages
		add(sizeLimit, inDirections(func(from, to partition.BrokerID) bool { return from == host && to == peer }))
	case 3: // all links of the host do
		add(sizeLimit, inDirections(func(from, _ partition.BrokerID) bool { return from == host }))
	case 4: // all links do
		add(sizeLimit, func(_, _ partition.BrokerID) bool { return true })
	case 5: // the other brokers, which may be the host's followers, receive no large messages
		add(sizeLimit, func(_, to partition.BrokerID) bool { return to != host })
	case 6: // only the host can dial
		add(noCalls, func(from, _ partition.BrokerID) bool { return from != host })
	}
}

// pickHost returns the leader of a partition, the controller or any broker.
func (f *linkFaultInjector) pickHost() partition.BrokerID {
	w := f.w
	host := w.brokers[f.rng.IntN(len(w.brokers))]
	switch f.rng.IntN(3) {
	case 0:
		host = w.pickLeaderOrDefault(Fault{magnitude: 0.8 * f.rng.Float64()}, host)
	case 1:
		if i := slices.IndexFunc(w.brokers, (*simBroker).isController); i >= 0 {
			host = w.brokers[i]
		}
	}
	return host.id
}

// heldSince reports whether the links have met a condition at any time since the given one.
func (f *linkFaultInjector) heldSince(since time.Duration, condition func(brokenLinks) bool) bool {
	for _, episode := range slices.Backward(f.history) {
		if condition(episode.links) {
			return true
		}
		if episode.since <= since {
			break
		}
	}
	return false
}

package samsatest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// This file decides which faults Explore injects. It does no I/O.

type pointKind string

const (
	callPoint        pointKind = "call"
	sendPoint        pointKind = "send"
	commitPoint      pointKind = "commit"
	transactionPoint pointKind = "transaction"
	fetchPoint       pointKind = "fetch"   // a Kafka client gets a record
	requestPoint     pointKind = "request" // its stream has the name of the request as its topic
)

// A stream is a set of similar points: the calls of a group for a topic, the sends to a topic, the commits of a group, or all
// transactions.
type stream struct {
	kind         pointKind
	group, topic string
}

// A point is a moment at which a fault can happen. It has no offset or time, because those vary between runs.
type point struct {
	stream
	key        string // empty if occurrence counts all points of the stream
	occurrence int    // from 1
}

// A sighting is a point of a run without faults, under both of its names.
type sighting struct {
	byKey, byPosition point
	at                time.Duration // since the start of the run
	movable           bool          // a rebalance can move the call's partition
	committed         bool          // the call is followed by an automatic commit
	repeatable        bool          // the call is that of a handler
	precedesInput     bool          // the scenario gives more work, or deploys another build, before a slow restart would be over
	readOnly          bool          // the request has no lasting effect
	kafka             bool          // a Kafka client makes the write
	leaderAck         bool          // with acks=1
	duration          time.Duration // of the call, for its first record
}

type action string

const (
	crashAfter       action = "crash-after"
	crashBefore      action = "crash-before"
	crashDuring      action = "crash-during"
	crashCommitted   action = "crash-committed"
	crashUncommitted action = "crash-uncommitted"
	crashDown        action = "crash-down"
	loseRequest      action = "lost-request"
	refuse           action = "refused"
	unavailable      action = "unavailable"
	slowRequest      action = "slow-request"
	slowResponse     action = "slow-response"
	hang             action = "hang"
	unreplicated     action = "unreplicated"
	stalledRequest   action = "stalled-request"
	retry            action = "retry"
	loseResponse     action = "lost-response"
	shutdown         action = "shutdown"
	rebalance        action = "rebalance"
	zombie           action = "zombie"
	handover         action = "handover"
	failover         action = "failover"
	lag              action = "lag"    // its point has only a group, a topic or both
	outage           action = "outage" // its point has only a group and a topic
)

var faultOfAction = map[action]Fault{
	crashAfter: Crash, crashBefore: Crash, crashDuring: Crash, crashCommitted: Crash, crashUncommitted: Crash, crashDown: Crash,
	shutdown: Shutdown, retry: Retry,
	loseResponse: LostResponse, loseRequest: LostResponse, rebalance: Rebalance, handover: Rebalance, zombie: Rebalance,
	failover: Failover, unreplicated: Failover, lag: Lag, outage: Outage,
	refuse: LostResponse, unavailable: LostResponse, slowRequest: Lag, slowResponse: Lag, stalledRequest: Lag, hang: Lag,
}

// complexity orders the runs, so that a bug is reported with the simplest fault that reveals it.
var complexity = map[action]int{
	crashDuring: 1, crashCommitted: 1, loseRequest: 1, retry: 1, shutdown: 1, lag: 2, slowRequest: 2, slowResponse: 2, unavailable: 2,
	crashUncommitted: 3, crashDown: 3, rebalance: 3, handover: 3, zombie: 4, stalledRequest: 4, hang: 4, outage: 5, failover: 6, unreplicated: 6,
}

// An injection is one fault at one point.
type injection struct {
	action action
	point
	delay  time.Duration // of a crash from the start of its call, or of an outage from the start of the run
	length time.Duration // of an outage
	inputs int           // that the scenario gives before an outage
	end    time.Duration // of the scenario's Advance from the start of the run, if an outage must not move it
	long   bool          // the outage lasts until the last slot of a cron job
}

// planInjections returns the faults for the points of a run, in their order. repeat has the points of another run, which
// shows whether keys are random. consumed lists the groups and topics that may lag.
func planInjections(seen, repeat []sighting, consumed []stream) (all []injection) {
	stable := make(map[point]bool)
	for _, s := range repeat {
		stable[s.byKey] = true
	}
	seen = slices.Clone(seen)
	slices.SortStableFunc(seen, func(a, b sighting) int { // the order within an instant varies
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(fmt.Sprint(a.byKey.stream), fmt.Sprint(b.byKey.stream)), cmp.Compare(a.byKey.key, b.byKey.key))
	})
	for _, s := range withoutIdlePolls(seen) {
		p := s.byKey
		if !stable[p] {
			p = s.byPosition
		}
		recurs := func(n int) bool { return stable[point{p.stream, p.key, p.occurrence + n}] }
		isNextToLast := recurs(1) && !recurs(2) // a further call could hide the effect of a record out of order
		switch p.kind {
		case requestPoint:
			all = append(all, injectionsAt(p, requestActions(s, p)...)...)
		case fetchPoint:
			all = append(all, planFetch(s, p, isNextToLast)...)
		default:
			all = append(all, planCallOrWrite(s, p, isNextToLast)...)
		}
	}
	return append(all, planLags(consumed)...)
}

// planCallOrWrite returns the faults at a call, send, commit or transaction. p is its stable name.
func planCallOrWrite(s sighting, p point, isNextToLast bool) (all []injection) {
	add := func(applies bool, a action) {
		if applies {
			all = append(all, injection{action: a, point: p})
		}
	}
	add(p.kind != callPoint, loseResponse)
	add(p.kind != callPoint, loseRequest)
	add(true, crashAfter)
	add(true, crashBefore)
	add(s.committed, crashCommitted)
	add(p.kind == callPoint && s.precedesInput, crashDown)
	add(s.repeatable, retry)
	add(s.duration > 0, shutdown) // it cannot interrupt a call that takes no time
	add(s.movable, rebalance)
	add(s.movable && isNextToLast, zombie)
	add(s.committed && isNextToLast, crashUncommitted)
	add(s.leaderAck, unreplicated)
	if s.kafka && p.kind == sendPoint {
		all = append(all, injectionsAt(p, refuse, slowRequest, shutdown)...)
	}

	// One of these per stream is enough. Which key comes first can vary, so their point has none.
	addOnce := func(applies bool, a action) {
		if applies && s.byPosition.occurrence == 1 {
			all = append(all, injection{action: a, point: s.byPosition})
		}
	}
	addOnce(p.kind == callPoint && s.duration == 0, shutdown)
	addOnce(s.committed, crashUncommitted)
	addOnce(s.movable, handover)
	addOnce(p.topic != "", failover)

	// If the call makes a few requests that take equally long, this interrupts each one after the first.
	parts := min(s.duration/time.Millisecond, maxCallParts)
	for part := time.Duration(1); part < parts; part++ {
		all = append(all, injection{action: crashDuring, point: p, delay: s.duration * (2*part + 1) / (2 * parts)})
	}
	return all
}

const maxCallParts = 8

// An arrival is a call for a record of a stream, under the topic's real name.
type arrival struct {
	stream
	at   time.Duration
	cron bool
}

// An advance is a call of [Cluster.Advance]. Its end counts from the start of the run.
type advance struct{ length, end time.Duration }

const maxOutage = time.Hour

// planOutages holds up each stream once, after the scenario's last input. arrivals and advances are those that follow that
// input. An outage takes time, so it would invalidate an assertion between two advances, or a count of cron runs.
func planOutages(arrivals []arrival, advances []advance, inputs int) (all []injection) {
	if len(advances) != 1 {
		return nil
	}
	slots := slices.DeleteFunc(slices.Clone(arrivals), func(a arrival) bool { return !a.cron })
	for _, a := range firstArrivals(arrivals) {
		// It outlasts any timeout that the scenario waits for.
		i := injection{action: outage, stream: a.stream, delay: a.at, length: min(advances[0].length, maxOutage), inputs: inputs}
		if len(slots) > 0 {
			i.length, i.end = outageBesideCron(a, slots, min(i.length, advances[0].length/2)), advances[0].end
		}
		if i.length = i.length.Round(time.Second); i.length > 0 {
			all = append(all, i)
		}
	}
	slices.SortStableFunc(all, func(a, b injection) int { return cmp.Compare(a.name(), b.name()) })
	return all
}

// outageBesideCron returns the length of an outage that begins at a, or 0 for none. A cron job skips no slot. Any other
// stream misses the first slot, provided that the job has another one at which to catch up.
func outageBesideCron(a arrival, slots []arrival, limit time.Duration) time.Duration {
	first := slots[0]
	if a.cron {
		first = a
	}
	next := slices.IndexFunc(slots, func(s arrival) bool { return s.stream == first.stream && s.at > first.at })
	switch {
	case a.cron && next < 0:
		return limit
	case a.cron:
		return min(limit, (slots[next].at-a.at)/2)
	case next < 0 || a.at >= first.at || first.at-a.at >= maxOutage:
		return 0
	}
	return first.at - a.at + min((slots[next].at-first.at)/4, time.Minute)
}

// withLongOutages adds an outage for each stream whose own a cron job has shortened or ruled out, as it does for
// the streams that it feeds.
func withLongOutages(outages []injection, arrivals []arrival) []injection {
	first := slices.IndexFunc(arrivals, func(a arrival) bool { return a.cron })
	if first < 0 || len(outages) == 0 {
		return outages
	}
	slots := slices.DeleteFunc(slices.Clone(arrivals), func(a arrival) bool { return a.stream != arrivals[first].stream })
	inputs, end := outages[0].inputs, outages[0].end // the same in all
	var long []injection
	for _, a := range firstArrivals(arrivals) {
		var short time.Duration
		if n := slices.IndexFunc(outages, func(i injection) bool { return i.stream == a.stream }); n >= 0 {
			short = outages[n].length
		}
		length := min(longOutage(a, slots, end), maxOutage).Round(time.Second)
		if !a.cron && length > short {
			long = append(long, injection{action: outage, stream: a.stream, delay: a.at, length: length, inputs: inputs, end: end, long: true})
		}
	}
	slices.SortStableFunc(long, func(a, b injection) int { return cmp.Compare(a.name(), b.name()) })
	return slices.Concat(outages, long)
}

// longOutage returns the length of an outage that begins at a, or at most 0 for none. It ends shortly before the
// last slot, at which the job can still catch up. If no slot follows, it takes half of the time until end.
func longOutage(a arrival, slots []arrival, end time.Duration) time.Duration {
	last := slots[len(slots)-1].at
	switch {
	case a.at >= last:
		return (end - a.at) / 2
	case len(slots) < 2:
		return 0
	}
	previous := slots[len(slots)-2].at
	return last - min((last-previous)/4, time.Minute) - a.at
}

// firstArrivals returns the first arrival of each stream.
func firstArrivals(arrivals []arrival) (first []arrival) {
	for _, a := range arrivals {
		if !slices.ContainsFunc(first, func(other arrival) bool { return other.stream == a.stream }) {
			first = append(first, a)
		}
	}
	return first
}

// planLags lets each group lag in each of its topics. A topic with several groups, and a group with several topics, also lag as a whole.
func planLags(consumed []stream) (all []injection) {
	for _, s := range consumed {
		candidates := []stream{s}
		if slices.ContainsFunc(consumed, func(other stream) bool { return other != s && other.topic == s.topic }) {
			candidates = append(candidates, stream{kind: callPoint, topic: s.topic})
		}
		if s.group != "" && slices.ContainsFunc(consumed, func(other stream) bool { return other != s && other.group == s.group }) {
			candidates = append(candidates, stream{kind: callPoint, group: s.group})
		}
		for _, c := range candidates {
			if i := (injection{action: lag, stream: c}); !slices.Contains(all, i) {
				all = append(all, i)
			}
		}
	}
	return all
}

// A trial is the faults of one run.
type trial []injection

var oncePerRun = []action{failover, outage, unavailable}

// maxPaired bounds the list of pairs.
const maxPaired = 300

// planTrials returns all trials. The first budget of them are a sample with equal shares for each action and stream, in
// the order of their complexity and their points. The others follow, because a replay may select any.
func planTrials(all []injection, budget int, pairs bool, seed uint64) (trials []trial) {
	hash := func(t trial) uint64 { return xxhash.Sum64String(fmt.Sprint(seed, t.name())) }
	type ranked struct {
		trial
		rank, position int
		hash           uint64
	}
	singles := make([]ranked, len(all))
	for i := range all {
		singles[i] = ranked{trial: all[i : i+1], position: i, hash: hash(all[i : i+1])}
	}
	byRank := func(a, b ranked) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.hash, b.hash)) }
	slices.SortFunc(singles, byRank)
	drawn := make(map[injection]int)
	for i, s := range singles {
		share := injection{action: s.trial[0].action, stream: s.trial[0].stream}
		singles[i].rank = drawn[share]
		drawn[share]++
	}
	slices.SortFunc(singles, byRank)

	var doubles []ranked
	for i, a := range singles[:min(len(singles), maxPaired)] {
		for _, b := range singles[:i] {
			if t := (trial{a.trial[0], b.trial[0]}); pairs && t[0].point != t[1].point && (t[0].action != t[1].action || !slices.Contains(oncePerRun, t[0].action)) {
				slices.SortFunc(t, func(x, y injection) int { return cmp.Compare(x.name(), y.name()) })
				doubles = append(doubles, ranked{trial: t, hash: hash(t)})
			}
		}
	}
	slices.SortFunc(doubles, byRank)
	slices.SortFunc(singles[:min(budget, len(singles))], func(a, b ranked) int {
		return cmp.Or(cmp.Compare(complexity[a.trial[0].action], complexity[b.trial[0].action]), cmp.Compare(a.position, b.position))
	})
	for _, r := range append(singles, doubles...) {
		trials = append(trials, r.trial)
	}
	return trials
}

package samsatest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// This file injects the faults at the records that Kafka clients fetch. Their calls of the application are invisible, so
// a fault at one record withholds the following ones, and gives the instance time for those that it has got.

const (
	kafkaCommitWait = 6 * time.Second // exceeds the interval of franz-go's automatic commits, the longest
	maxHandoverWait = 7 * time.Second // a cooperative rebalance takes two heartbeats

	// overlapDelay lets both instances of a rebalance be ready for their record.
	overlapDelay = 4 * testhook.DeliveryInterval
)

// A gate withholds the records that an instance fetches, except those of one partition up to last, from a given time.
type gate struct {
	last   delivery
	from   time.Time
	passed func() // called when the instance gets last; may be nil
}

func (g *gate) admits(d delivery) bool {
	return g == nil || d.Partition == g.last.Partition && d.offset <= g.last.offset && !time.Now().Before(g.from)
}

// A fetch is one response to a Kafka client in a run.
type fetch struct {
	run      *exploredRun
	instance *instance
	lost     bool
}

// Deliver implements [testhook.Process].
func (in *instance) Deliver(batches []testhook.Fetched) (counts []int, lost bool) {
	c := in.deployment.cluster
	f := fetch{run: c.exploration, instance: in}
	counts = make([]int, len(batches))
	if in.IsDead() {
		return counts, false
	}
	c.activity.progress.touch()
	for i, b := range batches {
		counts[i] = len(b.Records)
		if f.run != nil && f.run.ended.Err() == nil {
			counts[i] = f.deliver(b)
		}
	}
	return counts, f.lost
}

// deliver returns how many records of a partition the instance gets.
func (f *fetch) deliver(b testhook.Fetched) int {
	r, call := f.run, testhook.Call{Group: b.Group, Records: b.Records}
	var names []string
	for _, rec := range b.Records[:f.countArrived(call)] {
		d := deliveryOf(call, rec)
		f.meetStalled(testhook.Call{Group: b.Group, Records: []testhook.Record{rec}})
		g := f.instance.gate.Load()
		if !g.admits(d) || f.injectBefore(rec, d) {
			break
		}
		name := fmt.Sprintf("%.60q@%d", keyOf(rec), rec.Offset)
		due, again := r.countFetch(rec, d, b.Static)
		if again {
			name += " again"
		}
		names = append(names, name)
		for _, i := range due {
			f.injectAfter(i, d)
		}
		if g != nil && g.passed != nil && d.offset == g.last.offset {
			g.passed()
		}
	}
	if len(names) > 0 {
		f.instance.note("fetches %s of %s/%d", strings.Join(names, ", "), b.Records[0].Topic, b.Records[0].Number)
	}
	return len(names)
}

// countArrived returns the number of records that no lag or outage holds up.
func (f *fetch) countArrived(call testhook.Call) (n int) {
	r, last := f.run, call.Records[len(call.Records)-1]
	r.mu.Lock()
	arrivesAt, known := r.arrivalTimes[deliveryOf(call, last)]
	r.mu.Unlock()
	if !known {
		arrivesAt = time.Now().Add(f.instance.Lag(call.Group, last.Topic))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, rec := range call.Records {
		d := deliveryOf(call, rec)
		if r.arrivalTimes[d].IsZero() {
			r.arrivalTimes[d] = arrivesAt
		}
		if n == i && time.Until(r.arrivalTimes[d]) <= 0 {
			n++
		}
	}
	return n
}

// countFetch counts the point of a record, and returns its faults. Clients may discard a response, so only the first
// delivery is a point.
func (r *exploredRun) countFetch(rec testhook.Record, d delivery, static bool) (due []injection, again bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.delivered[d] {
		return nil, true
	}
	r.delivered[d] = true
	r.noteArrival(d.group, d.Topic)
	due = r.due(stream{fetchPoint, d.group, d.Topic}, []string{keyOf(rec)}, true)
	r.sightings[len(r.sightings)-1].movable = d.group != "" && !static
	return due, false
}

// injectBefore starts a fault that precedes the delivery of a record, and reports whether there is one.
func (f *fetch) injectBefore(rec testhook.Record, d delivery) bool {
	r, in := f.run, f.instance
	i, ok := r.claimFaultBefore(rec, d)
	if !ok {
		return false
	}
	if i.action == loseResponse {
		f.lost = r.reach(in, i)
		return true
	}
	in.beginDelay("gets no further records, and commits its work meanwhile")
	in.gate.Store(new(gate))
	return r.inBackground(in, func() {
		in.awaitCommit()
		switch {
		case in.hasCrashed() || !r.reach(in, i):
		case i.action == crashBefore:
			in.crash()
		case i.action == handover:
			r.visit(in.deployment, d)
			in.gate.Store(nil)
		default:
			r.stall(in, d, i.action == zombie)
			in.gate.Store(&gate{last: d, from: r.overlapStart()})
		}
	})
}

func (r *exploredRun) claimFaultBefore(rec testhook.Record, d delivery) (_ injection, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, i := range r.due(stream{fetchPoint, d.group, d.Topic}, []string{keyOf(rec)}, false) {
		if !r.delivered[d] && !r.claimed[i] && slices.Contains([]action{loseResponse, crashBefore, handover, rebalance, zombie}, i.action) {
			r.claimed[i] = true
			return i, true
		}
	}
	return injection{}, false
}

// injectAfter starts a fault that follows the delivery of a record.
func (f *fetch) injectAfter(i injection, d delivery) {
	r, in := f.run, f.instance
	reach := func() bool { return r.reach(in, i) }
	switch i.action {
	case crashAfter:
		in.gate.Store(new(gate))
		r.crashUncommitted(in, reach)
	case crashUncommitted:
		r.crashUncommitted(in, reach)
	case shutdown:
		r.inBackground(in, func() {
			if sleep.For(in.ctx, r.cluster.timing.latency/2) && reach() { // its first request is in flight
				in.shutDown(true)
			}
		})
	case failover:
		if reach() {
			r.failOver(d.Partition)
		}
	default:
	}
}

// meetStalled lets the instance get a record at the same moment as another one that has stalled at it. It gets the
// later records once that one has crashed, so that they keep their order.
func (f *fetch) meetStalled(call testhook.Call) {
	r, in := f.run, f.instance
	for _, awaitCrash := range r.releaseStalled(in, call) {
		in.gate.Store(&gate{last: deliveryOf(call, call.Records[0]), from: r.overlapStart()})
		r.inBackground(in, func() {
			awaitCrash()
			in.gate.Store(nil)
		})
	}
}

// overlapStart returns the same time to both instances of a rebalance.
func (r *exploredRun) overlapStart() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.overlapAt) {
		r.overlapAt = time.Now().Add(overlapDelay).Truncate(testhook.DeliveryInterval)
	}
	return r.overlapAt
}

// visit lets a second instance join, and stop again. It gets no other record than d, which may be zero.
func (r *exploredRun) visit(deployment *Deployment, d delivery) {
	fetched, markFetched := r.cluster.pauses.withTimeout(r.ended, maxHandoverWait)
	defer markFetched()
	var visitor *instance
	deployment.withLock(func() {
		if deployment.startInstance(); !deployment.closed {
			visitor = deployment.instances[len(deployment.instances)-1]
			visitor.gate.Store(&gate{last: d, passed: markFetched})
		}
	})
	if visitor != nil {
		<-fetched.Done()
		visitor.awaitCommit()
		visitor.shutDown(false)
	}
}

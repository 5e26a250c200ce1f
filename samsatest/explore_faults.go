package samsatest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/partition/topics"
)

// This file injects the faults at the calls of handlers and consumers, and the delays of their records.

const (
	maxCommitWait  = 2 * time.Minute
	sendCommitWait = 2 * time.Second         // exceeds the default CommitInterval
	commitOutage   = 2500 * time.Millisecond // covers a few inputs that are a second apart
	restartDelay   = 5 * time.Second
	brokerDowntime = 5 * time.Second

	// maxLags ends a lag, so that a service which keeps sending becomes idle in the end.
	maxLags = 60
)

// BeginCall implements [testhook.Observer].
func (in *instance) BeginCall(call testhook.Call) (end func(error) bool, ok bool) {
	r, unobserved := in.deployment.cluster.exploration, func(error) bool { return false }
	if in.checkRunning() != nil {
		return nil, false
	} else if r == nil {
		return unobserved, true
	}
	c := r.arrive(in, call)
	if c.description == "" {
		return unobserved, true
	}
	for _, d := range c.due {
		c.prepare(d, call)
	}
	if in.hasCrashed() {
		return nil, false
	}
	c.after = append(c.after, r.releaseStalled(in, call)...)
	if r.endsHandover(in, call) {
		c.after = append(c.after, func() { in.shutDown(false) })
	}
	in.note("%s", c.description)
	r.markDelivered(call)
	in.runningCalls.Add(1)
	c.began = time.Now()
	return c.end, true
}

// An exploredCall is a call of the application in a run.
type exploredCall struct {
	run         *exploredRun
	instance    *instance
	description string // empty if the call is Samsa's own
	sighting    int    // the index of its first
	due         []dueFault
	began       time.Time
	after       []func()
	repeat      bool
}

// A dueFault is an injection at the call for one record.
type dueFault struct {
	injection
	delivery
}

func deliveryOf(call testhook.Call, rec testhook.Record) delivery {
	return delivery{call.Group, rec.Partition, rec.Offset}
}

// arrive counts the points of a call, and finds their faults.
func (r *exploredRun) arrive(in *instance, call testhook.Call) *exploredCall {
	view := routerOf(in.client.Load()).View
	isHelper := topics.ProcessOfGroup(call.Group, func(name string) bool { _, exists := view.Topic(name); return exists }) != ""
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &exploredCall{run: r, instance: in, sighting: len(r.sightings)}
	var names []string
	for _, rec := range call.Records {
		s, key := stream{callPoint, call.Group, rec.Topic}, keyOf(rec)
		r.noteArrival(call.Group, rec.Topic)
		if isHelper {
			continue
		}
		s.topic, r.repeated = displayedTopic(rec.Topic, rec.Source), r.repeated || r.faulted[deliveryOf(call, rec)]
		for _, i := range r.due(s, []string{key}, true) {
			c.due = append(c.due, dueFault{i, deliveryOf(call, rec)})
		}
		seen := &r.sightings[len(r.sightings)-1]
		seen.movable, seen.repeatable, seen.committed = call.Group != "" && !call.Static, call.Handler, call.Commit != nil
		name := fmt.Sprintf("%.60q of %q", key, s.topic)
		var timer struct{ Name string }
		if _, role := topics.ParseName(rec.Source); role == topics.Timers && json.Unmarshal(rec.Value, &timer) == nil {
			name += fmt.Sprintf(" (%q)", cmp.Or(timer.Name, "expiry"))
		}
		if r.delivered[deliveryOf(call, rec)] {
			name += " again"
		}
		names = append(names, name)
	}
	if who := strconv.Quote(call.Group); len(names) > 0 {
		if call.Group == "" {
			who = "a consumer"
		}
		c.description = who + " handles " + strings.Join(names, ", ")
	}
	return c
}

func (r *exploredRun) markDelivered(call testhook.Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rec := range call.Records {
		r.delivered[deliveryOf(call, rec)] = true
	}
}

const cronTopic = "cron"

// displayedTopic returns the name under which the application knows a topic. source is that of a copy in an inbox.
func displayedTopic(topic, source string) string {
	switch _, role := topics.ParseName(topic); role {
	case topics.Cron:
		return cronTopic
	case topics.Timers:
		return "timers"
	case topics.Inbox:
		return displayedTopic(source, "")
	default:
		return topic
	}
}

// prepare injects a fault before the call, or arranges for that to happen later.
func (c *exploredCall) prepare(d dueFault, call testhook.Call) {
	r, in := c.run, c.instance
	reach := func() bool { // for a fault after which the call may be repeated
		r.mu.Lock()
		r.faulted[d.delivery] = true
		r.mu.Unlock()
		return r.reach(in, d.injection)
	}
	switch d.action {
	case crashBefore:
		in.beginDelay("is slow to begin %s, and commits its other work meanwhile", d.activity())
		in.crashAfter(min(call.CommitInterval*3/2, maxCommitWait), func() bool { return r.reach(in, d.injection) })
	case crashDuring:
		timer := time.AfterFunc(d.delay, func() { in.crashAfter(0, reach) })
		c.after = append(c.after, func() { timer.Stop() })
	case crashAfter:
		c.after = append(c.after, func() { in.crashAfter(0, reach) })
	case crashDown:
		c.after = append(c.after, func() { in.slowRestart.Store(true); in.crashAfter(0, reach) })
	case crashCommitted:
		commit := func() bool {
			if call.Commit != nil && in.ctx.Err() == nil { // the point may belong to another kind of consumer in this run
				call.Commit()
			}
			return r.reach(in, d.injection)
		}
		c.after = append(c.after, func() { r.inBackground(in, func() { in.crashAfter(0, commit) }) })
	case crashUncommitted:
		r.crashUncommitted(in, reach)
	case shutdown:
		r.goUnlessEnded(func() {
			if sleep.For(in.ctx, time.Nanosecond) && reach() { // the call has begun its first request
				in.shutDown(true)
			}
		})
	case handover:
		c.after = append(c.after, func() { r.beginHandover(in, d.injection) })
	case retry:
		c.after = append(c.after, func() { c.repeat = reach() })
	case failover:
		if r.reach(in, d.injection) {
			r.failOver(d.Partition)
		}
	case rebalance, zombie:
		if reach() {
			r.stall(in, d.delivery, d.action == zombie)
			c.after = append(c.after, in.crash)
		}
	default:
	}
}

func (c *exploredCall) end(err error) (repeat bool) {
	if err != nil {
		c.instance.note("the call in which %s fails: %v", c.description, err)
	}
	c.run.mu.Lock()
	c.run.sightings[c.sighting].duration = time.Since(c.began)
	c.run.mu.Unlock()
	c.instance.runningCalls.Add(-1)
	for _, fn := range c.after {
		fn()
	}
	return c.repeat && err == nil
}

// beginDelay notes the delay that prepares a fault. The service may exit because of that alone.
func (in *instance) beginDelay(format string, args ...any) {
	in.deployment.cluster.allowForRecovery(0)
	in.note("DELAY: "+format, args...)
}

// crashAfter crashes the instance after a delay, or when it is asked to stop, if reach returns true. The delay is never zero, so
// that the other goroutines finish the work of this instant first, and each replay has the same result.
func (in *instance) crashAfter(delay time.Duration, reach func() bool) {
	if sleep.For(in.ctx, max(delay, time.Nanosecond)); (!in.hasCrashed() || in.failed.Load()) && reach() {
		in.crash()
	}
}

// crashUncommitted holds up the commits of an instance, and crashes it later. It does not block.
func (r *exploredRun) crashUncommitted(in *instance, reach func() bool) {
	in.beginDelay("cannot reach the coordinator with its commits")
	held := make(chan struct{})
	started := r.inBackground(in, func() {
		defer close(held)
		in.crashAfter(commitOutage, reach)
	})
	if started {
		in.commitsHeld.Store(&held)
	}
}

// failOver kills the leader of a partition, and restarts it later.
func (r *exploredRun) failOver(p testhook.Partition) {
	c := r.cluster
	killed := make(chan struct{})
	started := r.goUnlessEnded(func() {
		leader, err := c.Leader(r.ended, p.Topic, samsa.PartitionID(p.Number))
		if err == nil {
			err = c.Kill(leader) // fails if the scenario has killed it
		}
		if close(killed); err == nil {
			sleep.For(r.ended, brokerDowntime)
			r.note(fmt.Sprintf("broker %d restarts", leader))
			if err := c.Restart(context.Background(), leader); err != nil {
				c.reportMisuse(err)
			}
		}
	})
	if started {
		<-killed
	}
}

// Lag implements [testhook.Observer].
func (in *instance) Lag(group, topic string) (delay time.Duration) {
	r := in.deployment.cluster.exploration
	if r == nil || r.ended.Err() != nil {
		return 0
	}
	_, role := topics.ParseName(topic)
	group, topic = r.names.name(group), r.names.name(topic)
	for _, i := range r.faults {
		switch {
		case i.action == lag && (i.group == "" || i.group == group) && (i.topic == topic || i.topic == "" && role == topics.Application):
			r.reach(in, i)
			delay = max(delay, r.nextLag())
		case i.action == outage && i.group == group && i.topic == topic:
			r.beginOutage(in, i)
			delay = max(delay, r.outageLeft())
		}
	}
	return delay
}

func (r *exploredRun) nextLag() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lagsLeft--; r.lagsLeft < 0 {
		return 0
	}
	return r.lag
}

// beginOutage starts an outage, unless it is too early or too late for that.
func (r *exploredRun) beginOutage(in *instance, i injection) {
	const jitter = time.Second // of the time of a call between runs
	r.mu.Lock()
	isDue := r.inputs >= i.inputs && time.Since(r.began) >= i.delay-jitter
	r.mu.Unlock()
	if isDue && r.reach(in, i) {
		if i.end == 0 {
			r.note(fmt.Sprintf("the scenario takes %v longer; skip Outage if it asserts that something is not due yet", i.length))
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.outageFrom, r.outageUntil = time.Now(), time.Now().Add(i.length)
	}
}

package samsatest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/sleep"
	"github.com/samsalog/samsa/internal/topics"
)

// This file has the methods of [testhook.Observer], which inject the faults of Explore.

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
		// Only the delay of an input changes the order in a process. A cron job that lags might never catch up.
		if _, role := topics.ParseName(rec.Topic); !role.OfProcess() {
			if r.arrivals = append(r.arrivals, arrival{s, time.Since(r.began), role == topics.Cron}); role != topics.Cron && !slices.Contains(r.consumed, s) {
				r.consumed = append(r.consumed, s)
			}
		}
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
		in.note("DELAY: is slow to begin %s, and commits its other work meanwhile", d.activity())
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
		c.after = append(c.after, func() { r.crashInBackground(in, 0, commit) })
	case crashUncommitted:
		in.note("DELAY: cannot reach the coordinator with its commits")
		in.commitsHeld.Store(new(r.crashInBackground(in, commitOutage, reach)))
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

// crashAfter crashes the instance after a delay, or when it is asked to stop, if reach returns true. The delay is never zero, so
// that the other goroutines finish the work of this instant first, and each replay has the same result.
func (in *instance) crashAfter(delay time.Duration, reach func() bool) {
	if sleep.For(in.ctx, max(delay, time.Nanosecond)); !in.hasCrashed() && reach() {
		in.crash()
	}
}

// crashInBackground is like [instance.crashAfter], but does not block. The channel is closed when that has returned.
func (r *exploredRun) crashInBackground(in *instance, delay time.Duration, reach func() bool) <-chan struct{} {
	done, pending := make(chan struct{}), &in.deployment.pendingCrashes
	pending.Add(1)
	finish := func() { pending.Add(-1); close(done) }
	if !r.goUnlessEnded(func() { defer finish(); in.crashAfter(delay, reach) }) {
		finish()
	}
	return done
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

// BeginWrite implements [testhook.Observer].
func (in *instance) BeginWrite(w testhook.Write) (f *testhook.Fault, end func(stored bool)) {
	r := in.deployment.cluster.exploration
	if r == nil || in.hasCrashed() {
		return nil, func(bool) {}
	}
	s, keys := streamOf(w)
	if len(keys) == 0 {
		return nil, func(bool) {}
	}
	due := func(count bool) []injection {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.due(s, keys, count)
	}
	var after []injection
	for _, i := range due(false) {
		reach := func() bool { return r.reach(in, i) }
		switch {
		case i.action == crashBefore && s.kind == sendPoint: // a service that does not wait for its send commits meanwhile
			in.note("DELAY: is slow to send, and commits its other work meanwhile")
			in.crashAfter(sendCommitWait, reach)
		case i.action == crashBefore:
			in.crashAfter(0, reach)
		case i.action == loseRequest:
			if reach() {
				return &testhook.Fault{Target: w.Target, Unknown: true}, func(bool) {}
			}
		case i.action != failover:
			after, f = append(after, i), &testhook.Fault{Target: w.Target, Unknown: true, Stored: true}
		case reach():
			r.failOver(w.Records[0].Partition)
		}
	}
	return f, func(stored bool) {
		if !stored {
			return
		}
		due(true)
		in.note("%s", describeWrite(s, keys))
		for _, i := range after {
			if reach := func() bool { return r.reach(in, i) }; i.action == crashAfter {
				in.crashAfter(0, reach)
			} else {
				reach()
			}
		}
	}
}

// streamOf returns the stream of a write and the keys of its points. It has none if the write is Samsa's own.
func streamOf(w testhook.Write) (s stream, keys []string) {
	switch {
	case w.Transaction && isApplicationTransaction():
		return stream{kind: transactionPoint}, []string{""}
	case w.Group != "":
		return stream{kind: commitPoint, group: w.Group}, []string{""}
	}
	s = stream{kind: sendPoint, topic: w.Topic}
	owner, role := topics.ParseName(w.Topic)
	for _, rec := range w.Records {
		switch {
		case role == topics.Application && !isInternalKey(rec.Key):
			keys = append(keys, keyOf(rec))
		case role == topics.JobCommands && rec.Value != nil: // its key is random
			s.topic, keys = owner, append(keys, "")
		}
	}
	return s, keys
}

// isApplicationTransaction reports whether the application has begun the transaction that the calling goroutine commits.
func isApplicationTransaction() bool {
	frames := callerFrames()
	i := slices.IndexFunc(frames, func(f frame) bool { return f.function == transactFunc })
	return i >= 0 && i+1 < len(frames) && !frames[i+1].inSamsa()
}

func describeWrite(s stream, keys []string) string {
	switch {
	case s.kind == commitPoint:
		return fmt.Sprintf("%q commits", s.group)
	case s.kind == transactionPoint:
		return "commits a transaction"
	case keys[0] == "":
		return fmt.Sprintf("sends %s to %q", countRecords(len(keys)), s.topic)
	}
	return fmt.Sprintf("sends %s to %q", strings.Trim(fmt.Sprintf("%.60q", keys), "[]"), s.topic)
}

// Lag implements [testhook.Observer].
func (in *instance) Lag(group, topic string) (delay time.Duration) {
	r := in.deployment.cluster.exploration
	if r == nil || r.ended.Err() != nil {
		return 0
	}
	_, role := topics.ParseName(topic)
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

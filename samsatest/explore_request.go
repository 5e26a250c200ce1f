package samsatest

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
)

// This file injects the faults at the requests to dependencies.

const (
	// A dependency that is unavailable refuses this many requests, unless maxUnavailability passes first. That exhausts
	// a few quick retries, but neither a handler's attempts nor the restarts of a deployment.
	unavailableRequests = 6
	maxUnavailability   = 20 * time.Second

	// requestStall outlasts the usual leases and timeouts.
	requestStall = time.Minute

	// maxHang is the longest deadline that [Exploration.Hangs] accepts.
	maxHang = 15 * time.Minute

	// stopOverlap is how long a request or send takes if its instance is asked to stop meanwhile.
	stopOverlap = 500 * time.Millisecond
)

// A requestFault changes the course of a request. The zero value does not.
type requestFault struct {
	delay       time.Duration                   // precedes the effect
	err         error                           // replaces the effect
	afterEffect func(ctx context.Context) error // its error replaces the response
}

// An unavailability is the period in which the repetitions of a point's request are refused. Other statements or
// paths keep working.
type unavailability struct {
	point
	requestsLeft int
	until        time.Time
}

// beginRequest counts the point of a request, and returns its fault. r may be nil.
func (r *exploredRun) beginRequest(in *instance, q request) (f requestFault) {
	if r == nil {
		return f
	}
	s := r.names.stream(stream{kind: requestPoint, topic: q.name})
	e, usesKafka := in.endpoint()
	movable := usesKafka && e.State().Groups > 0
	r.mu.Lock()
	due := r.due(s, []string{q.key}, true)
	seen := &r.sightings[len(r.sightings)-1]
	seen.readOnly, seen.movable = q.readOnly, movable
	r.mu.Unlock()
	for _, i := range due {
		r.injectAtRequest(in, i, &f)
	}
	if r.refuses(s, q.key) {
		in.note("is refused request %v", q)
		f.err = errRefused
	}
	return f
}

func (r *exploredRun) injectAtRequest(in *instance, i injection, f *requestFault) {
	reach := func() bool { return r.reach(in, i) }
	switch {
	case i.action == crashAfter:
		f.afterEffect = func(context.Context) error {
			in.crashAfter(0, reach)
			return nil
		}
	case i.action == crashBefore:
		in.beginDelay("hangs while %s, and commits its other work meanwhile", i.activity())
		if r.inBackground(in, func() { in.crashAfterCommit(reach) }) {
			f.delay = 2 * kafkaCommitWait
		}
	case !reach():
	case i.action == refuse:
		f.err = errRefused
	case i.action == loseRequest:
		f.err = errTimedOut
	case i.action == loseResponse:
		f.afterEffect = func(context.Context) error {
			in.note("times out, although the request has taken effect")
			return errTimedOut
		}
	case i.action == slowRequest:
		f.delay = r.lag
	case i.action == stalledRequest:
		f.delay = requestStall
	case i.action == slowResponse:
		f.afterEffect = func(ctx context.Context) error { return in.wait(ctx, r.lag) }
	case i.action == hang:
		f.afterEffect = func(ctx context.Context) error { return in.hangUntilDeadline(ctx, i) }
	case i.action == handover:
		f.delay = maxOverlap // exceeds the interval of heartbeats
		r.inBackground(in, func() { r.visit(in.deployment, delivery{}) })
	case i.action == shutdown:
		f.delay = stopOverlap
		in.shutDown(true)
	case i.action == unavailable:
		r.mu.Lock()
		defer r.mu.Unlock()
		r.unavailable = unavailability{i.point, unavailableRequests, time.Now().Add(maxUnavailability)}
	}
}

// hangUntilDeadline fails the test unless the service gives up on a request.
func (in *instance) hangUntilDeadline(ctx context.Context, i injection) error {
	d := in.deployment
	if _, hasDeadline := ctx.Deadline(); hasDeadline || inBubble() { // a timer may also cancel it
		if err := in.wait(ctx, maxHang); err != nil {
			return err
		}
	}
	d.cluster.failInBackground(d.t, fmt.Errorf("%s waits for more than %v after %s; give the request a timeout", in.name, maxHang, i.activity()))
	return errTimedOut
}

// refuses reports whether the next request of a stream finds its dependency unavailable.
func (r *exploredRun) refuses(s stream, key string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	u := &r.unavailable
	matches := u.stream == s && (u.key == "" || u.key == key)
	if !matches || u.requestsLeft == 0 || time.Now().After(u.until) || r.ended.Err() != nil {
		return false
	}
	u.requestsLeft--
	return true
}

// crashAfterCommit is like [instance.crashAfter], but first gives the instance time to commit the work that it considers done.
func (in *instance) crashAfterCommit(reach func() bool) {
	in.awaitCommit()
	in.crashAfter(0, reach)
}

// awaitCommit returns once the instance has had time for an automatic commit, or is asked to stop.
func (in *instance) awaitCommit() {
	e, usesKafka := in.endpoint()
	if !usesKafka || len(in.members()) > 0 {
		sleep.For(in.ctx, sendCommitWait)
	}
	if !usesKafka {
		return
	}
	ctx, cancel := in.deployment.cluster.pauses.withTimeout(in.ctx, kafkaCommitWait)
	defer cancel()
	for sleep.For(ctx, 100*time.Millisecond) && e.State().Uncommitted {
	}
}

package samsatest

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// Kafka clients and a service's own goroutines do not report their work. This file decides how long they must have
// been silent for a cluster to be idle.

// timing holds the durations that are generous in virtual time, and short in real time.
type timing struct {
	latency    time.Duration // of a request to a dependency
	quiet      time.Duration // covers the batching of a Kafka producer, and a service's own buffers
	afterFault time.Duration // covers the backoff before a retry
	giveUp     time.Duration // after this silence, a deployed Kafka client is not going to join or commit
}

func inBubble() bool { return !idle.HasMonotonicReading(time.Now()) }

func newTiming() timing {
	if inBubble() {
		return timing{latency: time.Millisecond, quiet: 10 * time.Second, afterFault: 30 * time.Second, giveUp: time.Minute}
	}
	return timing{latency: 5 * time.Millisecond, quiet: 1500 * time.Millisecond, afterFault: 6 * time.Second, giveUp: 15 * time.Second}
}

// joinWait is how long a Kafka client may take from its latest connection to joining a group. It may be a producer.
const joinWait = time.Second

// activity holds the latest signs of work by the deployed services.
type activity struct {
	hasRequests atomic.Bool
	progress    moment // an instance has started, or a Kafka client has joined, left or fetched records
	output      moment // a Kafka client has produced
	fault       moment
}

// A moment is the time of the latest event of some kind.
type moment struct{ latest atomic.Pointer[time.Time] }

func (m *moment) touch() { m.latest.Store(new(time.Now())) }

func (c *Cluster) isWithin(m *moment, d time.Duration) bool {
	at := m.latest.Load()
	return at != nil && c.pauses.since(*at) < d
}

func (c *Cluster) hasKafkaServices() bool {
	return slices.ContainsFunc(c.hooks.Endpoints.All(), func(e testhook.Endpoint) bool { return e.Process != nil })
}

// hasUnobservedWork reports whether a deployed service uses a Kafka client or [Request].
func (c *Cluster) hasUnobservedWork() bool {
	return c.activity.hasRequests.Load() || c.hasKafkaServices()
}

// progressedWithin reports whether the call has begun, or a service has made progress, in the last d.
func (k *call) progressedWithin(d time.Duration) bool {
	return k.cluster.pauses.since(k.begun) < d || k.cluster.isWithin(&k.cluster.activity.progress, d)
}

// hasGivenUp reports whether the deployed Kafka clients have been silent for so long that they have stopped working, or
// do not commit their last records. The scenario's assertions tell which.
func (k *call) hasGivenUp() bool {
	c := k.cluster
	return !k.progressedWithin(c.timing.giveUp) && !c.isWithin(&c.activity.output, c.timing.giveUp)
}

// checkUnobserved returns an error if a Kafka client or a service's own goroutine may still be working.
func (k *call) checkUnobserved() error {
	c := k.cluster
	for _, e := range c.hooks.Endpoints.All() {
		if err := k.checkEndpoint(e); err != nil {
			return err
		}
	}
	if c.hasUnobservedWork() && c.isWithin(&c.activity.fault, c.timing.afterFault) {
		return errors.New("a service may still retry after a fault")
	}
	if !c.hasKafkaServices() || c.exploration == nil && !inBubble() {
		return nil
	}
	quiet := c.timing.quiet
	if paused, _ := c.pausesOfRun(); paused >= noticeablePause { // a request may have timed out, as after a fault
		quiet = c.timing.afterFault
	}
	// A service may also produce periodically, so that alone ends no wait for good.
	if k.progressedWithin(quiet) || c.isWithin(&c.activity.output, quiet) && k.progressedWithin(c.timing.giveUp) {
		return errors.New("a Kafka client keeps fetching records or rejoining its group")
	}
	return nil
}

func (k *call) checkEndpoint(e testhook.Endpoint) error {
	in, deployed := e.Process.(*instance)
	if deployed && in.IsDead() {
		return nil
	}
	state := e.State()
	mayWait := deployed || k.cluster.pauses.since(k.begun) < k.cluster.cfg.Timeout/2 // the test's own clients may never pause
	switch {
	case mayWait && state.InFlight != "":
		return fmt.Errorf("a Kafka client is waiting for the response to %s", state.InFlight)
	case mayWait && k.cluster.pauses.since(state.ConnectedAt) < joinWait && k.progressedWithin(k.cluster.timing.giveUp):
		return errors.New("a Kafka client has connected, and may be about to join a group")
	case k.hasGivenUp():
		return nil
	}
	return checkJoined(e)
}

// checkJoined returns an error if a running instance has joined fewer groups than another of its service.
func checkJoined(e testhook.Endpoint) error {
	in, deployed := e.Process.(*instance)
	if !deployed || in.IsDead() {
		return nil
	}
	joined := e.State().Groups
	d := in.deployment
	d.mu.Lock()
	defer d.mu.Unlock()
	if joined < d.kafkaGroups {
		return fmt.Errorf("%s has not joined all groups of its service", in.name)
	}
	return nil
}

// giveUpOn ends a wait although some Kafka clients have not joined their groups, or have left the given lags.
func (k *call) giveUpOn(lags []string) {
	k.t.Helper()
	for _, e := range k.cluster.hooks.Endpoints.All() {
		if err := checkJoined(e); err != nil {
			k.skipIfExcused(err)
		}
	}
	for _, lag := range lags {
		k.skipIfExcused(errors.New("it has given up on " + lag))
		fmt.Fprintln(k.t.Output(), "samsatest: WaitIdle has given up on", lag)
	}
}

// silentMembers returns the IDs of the members for whose commits the call no longer waits.
func (k *call) silentMembers() (ids []string) {
	for _, e := range k.cluster.hooks.Endpoints.All() {
		if e.Process != nil && k.hasGivenUp() {
			ids = append(ids, e.State().Members...)
		}
	}
	return ids
}

package samsatest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// A Service runs until its context ends. A *service.App is one.
type Service interface {
	Run(ctx context.Context) error
}

// A ServiceFunc is a function that is a [Service], such as a consumer's loop.
type ServiceFunc func(ctx context.Context) error

// Run calls f.
func (f ServiceFunc) Run(ctx context.Context) error { return f(ctx) }

// A Deployment runs the instances of one service, and replaces those that crash. Create one with [Cluster.Deploy].
type Deployment struct {
	cluster *Cluster
	t       testing.TB
	number  int64
	running sync.WaitGroup // the goroutines of all instances

	pendingFaults atomic.Int64 // WaitIdle waits for them, so that a scenario cannot end just before its fault
	reaping       atomic.Bool  // the test has ended, and the requests of dead instances succeed again, so that their retries end

	mu          sync.Mutex // guards the fields below
	open        func(*samsa.Client) (Service, error)
	instances   []*instance // those that have not crashed or been stopped, oldest first
	started     []*instance
	kafkaGroups int // the most groups that the Kafka clients of one instance have joined
	recovering  int // instances that a fault has removed, and that have yet to be replaced
	exits       int // instances that have returned an error after a fault
	closed      bool
}

// deploymentGroup is the name under which a deployment reports its state to WaitIdle, like a handler.
const deploymentGroup = "samsatest.Deployment"

// Deploy starts one instance of a service, and stops its instances when the test ends. It returns once open has.
//
// open does what the service's main function does: it gets a new client, and builds everything that a process has in
// memory. Each instance calls it, on its own goroutine. Create the fakes of databases and other services outside it, so
// that they outlive a crash. The deployment closes the client. If open returns an App with another client, the test fails.
//
// If open or Run returns an error, the test fails. After a crash or a fault of [Explore], the instance is replaced instead,
// up to 10 times. The warnings and errors of the client, and of an App without a Logger, go to the test's log.
func (c *Cluster) Deploy(t testing.TB, open func(*samsa.Client) (Service, error)) *Deployment {
	t.Helper()
	d := &Deployment{cluster: c, t: t, number: c.deployments.Add(1), open: open}
	unregister := c.hooks.Handlers.Add(testhook.Handler{Group: deploymentGroup, State: d.state})
	t.Cleanup(func() { d.close(); unregister() })
	d.scale(t, "Deploy", 1)
	return d
}

// Scale starts instances, or stops the oldest ones cleanly, until n are running.
func (d *Deployment) Scale(t testing.TB, n int) {
	t.Helper()
	if n < 0 {
		t.Fatalf("samsatest: Scale(%d): give 0 or more instances", n)
	}
	d.scale(t, "Scale", n)
}

// scale implements Scale for the named method.
func (d *Deployment) scale(t testing.TB, method string, n int) {
	t.Helper()
	d.cluster.exploration.noteInput()
	for {
		switch running := d.await(t, method); {
		case len(running) < n:
			d.withLock(d.startInstance)
		case len(running) > n:
			d.stop(t, running[0])
		default:
			return
		}
	}
}

// Replace is a rolling deploy of another build: for each instance, it starts one from open, and then stops the old one.
// To keep two builds running side by side, call [Cluster.Deploy] for each.
func (d *Deployment) Replace(t testing.TB, open func(*samsa.Client) (Service, error)) {
	t.Helper()
	d.cluster.exploration.noteInput()
	d.withLock(func() { d.open = open }) // an instance that is down comes back as the new build
	old := d.await(t, "Replace")
	for _, in := range old {
		in.note("is being replaced by another build")
		d.withLock(d.startInstance)
		d.await(t, "Replace")
		d.stop(t, in)
	}
	d.scale(t, "Replace", len(old)) // an old instance may have crashed meanwhile, and has then been replaced twice
}

// Crash crashes all instances, and starts new ones in the background. It does not block, and may be called from any
// goroutine, such as from a fake in the middle of a handler.
//
// Nothing that a crashed instance does afterwards reaches the cluster, it gets no further records, and the contexts of its
// Run and its handlers end. Its groups move on at once, without waiting for a session timeout. From then on, [Cluster.WaitIdle]
// and the collectors allow two more minutes, because its open transactions and leases must expire.
//
// A crash cannot stop goroutines or clear global variables. Code that ignores errors and its context, and code that runs
// when the service stops, can therefore still reach your fakes, unless those use [Request].
func (d *Deployment) Crash() {
	var all []*instance
	d.withLock(func() { all = slices.Clone(d.instances) })
	for _, in := range all {
		in.crash()
	}
}

// Call calls fn with the newest instance, as a client of the service would: if fn fails, it tries again, with another
// instance if that one has crashed. The test fails if no attempt succeeds within [Config.Timeout].
func (d *Deployment) Call(t testing.TB, fn func(Service) error) {
	t.Helper()
	d.cluster.exploration.noteInput()
	k, end := d.cluster.begin(t, "Call")
	defer end()
	var noted string
	k.poll(func() error {
		running, err := d.opened()
		if err == nil && len(running) == 0 {
			return finalf("the deployment has no instance; call Scale first")
		} else if err != nil {
			return err
		}
		in := running[len(running)-1]
		if err = runAs(in.label, func() error { return fn(in.service) }); in.hasCrashed() { // the client would have got no response
			err = errors.New("the instance has crashed")
		}
		if err != nil {
			if err.Error() != noted {
				noted = err.Error()
				in.note("a call from the test fails, and is repeated: %v", err)
			}
			sleep.For(k.ctx, callRetryDelay)
			return errors.New(err.Error()) // poll gives up on some errors of its own client
		}
		return nil
	})
}

const callRetryDelay = 100 * time.Millisecond

func (d *Deployment) withLock(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

// opened returns the instances, or an error if one is still to come.
func (d *Deployment) opened() ([]*instance, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.recovering > 0:
		return nil, errors.New("an instance that has crashed or is stopping has not been replaced yet")
	case slices.ContainsFunc(d.instances, func(in *instance) bool { return in.service == nil }):
		return nil, errors.New("the function that opens a service has not succeeded")
	}
	return slices.Clone(d.instances), nil
}

func (d *Deployment) state() (s testhook.HandlerState) {
	if d.pendingFaults.Load() > 0 {
		s.Busy = "a fault is in progress"
	} else if _, err := d.opened(); err != nil {
		s.Busy = err.Error()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, in := range d.instances {
		if names := in.requests.All(); len(names) > 0 {
			s.Busy = fmt.Sprintf("%s is waiting for its request %q", in.name, names[0])
		}
	}
	return s
}

// await returns the instances once all have been opened.
func (d *Deployment) await(t testing.TB, method string) (running []*instance) {
	t.Helper()
	k, end := d.cluster.begin(t, "%s", method)
	defer end()
	k.poll(func() (err error) {
		running, err = d.opened()
		return err
	})
	return running
}

// startInstance adds an instance, unless the test is ending. The caller must hold mu.
func (d *Deployment) startInstance() {
	if d.closed {
		return
	}
	in := newInstance(d, len(d.started)+1)
	d.started = append(d.started, in)
	d.cluster.activity.progress.touch()
	d.instances = append(d.instances, in)
	d.running.Add(1)
	go in.run(d.open)
}

// endRecovery follows the exit of an instance that a fault has removed.
func (d *Deployment) endRecovery(replace bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.recovering--; replace {
		d.startInstance()
	}
}

// remove reports whether the instance was still a member of the deployment. The caller must hold mu.
func (d *Deployment) remove(in *instance) bool {
	before := len(d.instances)
	d.instances = slices.DeleteFunc(d.instances, func(other *instance) bool { return other == in })
	return len(d.instances) < before
}

// stopTimeout exceeds the default ShutdownTimeout of an App, unless that would only delay the report of a failure.
func (d *Deployment) stopTimeout() time.Duration {
	if !inBubble() && d.cluster.exploration != nil && d.cluster.exploration.superseded.Load() {
		return d.cluster.timing.giveUp
	}
	return 5 * time.Minute
}

// stop stops instances cleanly, and waits for that.
func (d *Deployment) stop(t testing.TB, instances ...*instance) {
	t.Helper()
	for _, in := range instances {
		d.withLock(func() { d.remove(in) })
		in.note("is asked to stop")
		in.stop()
	}
	timeout := time.After(d.stopTimeout())
	for _, in := range instances {
		select {
		case <-in.done:
		case <-timeout:
			t.Fatalf("samsatest: %s is still running %v after its context has ended", in.name, d.stopTimeout())
		}
	}
}

func (d *Deployment) close() {
	d.t.Helper()
	var all []*instance
	d.withLock(func() { all, d.closed = slices.Clone(d.instances), true })
	defer func() {
		for _, in := range d.started {
			owners.Delete(in.label)
		}
	}()
	d.stop(d.t, all...)
	defer time.AfterFunc(exitWait, func() { d.reaping.Store(true) }).Stop()
	done := make(chan struct{})
	go func() { d.running.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(d.stopTimeout()):
		d.t.Errorf("samsatest: a crashed instance is still running %v after its context has ended", d.stopTimeout())
	}
}

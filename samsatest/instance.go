package samsatest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/transport"
)

const (
	// recoveryTime covers the timeouts of transactions and sessions, and the lease of an outbox.
	recoveryTime = 2 * time.Minute

	// exitWait is how long a new instance waits for the Run of a crashed one, whose last effects should come first.
	exitWait = 5 * time.Second

	maxExits = 10
)

var errCrashed = fmt.Errorf("samsatest: the service has crashed: %w", transport.ErrClosed)

// An instance is one simulated process of a deployment. It is the [testhook.Observer] of its client.
type instance struct {
	deployment *Deployment
	name       string
	label      string // of its goroutines

	crashed      context.Context
	markCrashed  context.CancelFunc
	exited       context.Context // ends at a crash, or once it has stopped
	markExited   context.CancelFunc
	ctx          context.Context // of Run; also ends at a crash
	stop         context.CancelFunc
	done         chan struct{} // closed when Run has returned, and the client is closed
	client       atomic.Pointer[samsa.Client]
	frozen       atomic.Bool  // its requests and new calls block until it crashes
	failed       atomic.Bool  // it has returned an error, which counts as the crash that a delay was preparing
	slowRestart  atomic.Bool  // after a crash, its successor starts restartDelay later
	runningCalls atomic.Int64 // only in Explore

	commitsHeld atomic.Pointer[chan struct{}] // if set, its offset commits block until that is closed
	gate        atomic.Pointer[gate]          // if set, it limits the records of its Kafka clients
	requests    testhook.Set[string]          // the names of those in flight

	service Service // nil until open has returned; guarded by the deployment's mu
}

func newInstance(d *Deployment, number int) *instance {
	in := &instance{deployment: d, name: fmt.Sprintf("instance %c%d", 'A'+(d.number-1)%26, number), done: make(chan struct{})}
	in.crashed, in.markCrashed = context.WithCancel(context.Background())
	in.label = registerOwner(in)
	in.exited, in.markExited = context.WithCancel(in.crashed)
	in.ctx, in.stop = context.WithCancel(withOwner(in.exited, in.label))
	return in
}

// Crashed implements [testhook.Observer].
func (in *instance) Crashed() context.Context { return in.crashed }

// Crashed reports whether client belongs to an instance of a [Deployment] that has crashed. A crash cannot stop goroutines,
// so a fake uses this to refuse their requests, such as a last flush that a dead process would never make. [Request] does that itself.
func Crashed(client *samsa.Client) bool {
	in, deployed := routerOf(client).TestObserver().(*instance)
	return deployed && in.hasCrashed()
}

func (in *instance) hasCrashed() bool { return in.crashed.Err() != nil }

// run opens and runs the service, and closes its client once the instance has been stopped.
func (in *instance) run(open func(*samsa.Client) (Service, error)) {
	d, c := in.deployment, in.deployment.cluster
	defer d.running.Done()
	defer close(in.done)
	pprof.SetGoroutineLabels(in.ctx)
	err := errors.New("its goroutine has exited")
	defer func() {
		in.handleExit(err)
		<-in.ctx.Done()
		if client := in.client.Load(); client != nil {
			_ = client.Close() // a process may exit with records in flight
		}
		if _, usesKafka := in.endpoint(); usesKafka {
			time.Sleep(c.timing.latency) // its last requests may need no response
		}
		in.markExited()
		in.evictKafkaClients()
	}()
	logger := slog.New(slog.NewMultiHandler(c.cfg.Logger.Handler(), slog.NewTextHandler(in, &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: omitTime})))
	client, dialErr := c.dialThrough(in.ctx, gatedTransport{c.brokerTransport, in}, logger)
	if dialErr != nil {
		err = dialErr
		return
	}
	routerOf(client).SetTestHooks(c.hooks)
	routerOf(client).SetTestObserver(in)
	in.client.Store(client)
	in.note("starts")
	err = callback.Call("the service", func() error {
		service, err := open(client)
		if err != nil {
			return err
		} else if service == nil {
			return errors.New("the function that opens it has returned nil")
		}
		if app, ok := service.(interface{ Client() *samsa.Client }); ok && app.Client() != client {
			c.failInBackground(d.t, fmt.Errorf("%s does not use the client that Deploy passes, so no crash or fault would reach it; set service.Config.Client to that", in.name))
		}
		d.withLock(func() { in.service = service })
		return service.Run(in.ctx)
	})
}

// handleExit fails the test for an error of the service, unless a fault may have caused it. A process manager would then
// restart the service.
func (in *instance) handleExit(err error) {
	d, c := in.deployment, in.deployment.cluster
	_, panicked := errors.AsType[*callback.PanicError](err)
	if err == nil && in.ctx.Err() == nil && c.exploration != nil {
		in.note("returns without an error, and is not restarted")
	}
	// Kafka clients and database/sql have other errors for a cancellation.
	isCanceled := in.ctx.Err() != nil && (errors.Is(err, context.Canceled) || !panicked && c.hasUnobservedWork())
	if err == nil || in.hasCrashed() || isCanceled {
		return
	}
	in.note("exits: %v", err)
	var exits int
	d.withLock(func() { d.exits++; exits = d.exits })
	if panicked || c.recoveryTime.Load() == 0 || exits > maxExits {
		failure := fmt.Errorf("%s has failed: %w", in.name, err)
		if panicked || exits > maxExits || !c.excuse(failure) {
			c.failInBackground(d.t, failure)
			return
		}
	}
	in.failed.Store(true)
	in.crash()
}

// crash disconnects the instance at once, and replaces it in the background.
func (in *instance) crash() {
	d := in.deployment
	d.cluster.allowForRecovery(0)
	d.mu.Lock()
	defer d.mu.Unlock()
	if in.hasCrashed() {
		return
	}
	in.note("crashes")
	members := in.members() // before they close
	in.markCrashed()
	replace := d.remove(in)
	d.recovering++
	d.running.Go(func() {
		if client := in.client.Load(); client != nil {
			routerOf(client).Close() // fails its requests, which would otherwise be retried
			d.running.Go(func() { _ = client.Close() })
		}
		in.evictKafkaClients()
		select {
		case <-in.done:
		case <-time.After(exitWait):
		}
		d.cluster.evict(members)
		if in.slowRestart.Load() {
			time.Sleep(restartDelay)
		}
		d.endRecovery(replace)
	})
}

// shutDown stops the instance cleanly in the background. A new one follows if replace is true, or if it was the last.
func (in *instance) shutDown(replace bool) {
	d := in.deployment
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.remove(in) {
		return
	}
	in.note("is asked to stop")
	in.stop()
	replace = replace || len(d.instances) == 0
	d.recovering++
	d.running.Go(func() {
		<-in.done
		d.endRecovery(replace)
	})
}

// allowForRecovery extends the timeouts of all calls, including those in progress.
func (c *Cluster) allowForRecovery(extra time.Duration) {
	for want := int64(recoveryTime + extra); ; {
		if old := c.recoveryTime.Load(); old >= want || c.recoveryTime.CompareAndSwap(old, want) {
			return
		}
	}
}

// members returns the instance's consumers.
func (in *instance) members() (all []testhook.Consumer) {
	for _, consumer := range in.deployment.cluster.hooks.Consumers.All() {
		if consumer.Observer == testhook.Observer(in) {
			all = append(all, consumer)
		}
	}
	return all
}

// evict removes disconnected consumers from their groups, as the end of their sessions would. If that fails, the sessions
// do end.
func (c *Cluster) evict(consumers []testhook.Consumer) {
	ctx, cancel := c.pauses.withTimeout(context.Background(), c.cfg.Timeout)
	defer cancel()
	client, err := c.dialUnobserved(ctx)
	if err != nil {
		return
	}
	defer func() { _ = client.Close() }()
	for _, consumer := range consumers {
		if state := consumer.State(); state.Group != "" {
			_, _ = routerOf(client).Heartbeat(ctx, group.HeartbeatRequest{Group: state.Group, Member: state.Member, Epoch: group.Leave, Sequence: math.MaxInt64})
		}
	}
}

// note adds an event to the report of Explore, or else to the test's log. A crashed instance has no events.
func (in *instance) note(format string, args ...any) {
	switch d, text := in.deployment, in.name+": "+fmt.Sprintf(format, args...); {
	case in.hasCrashed():
	case d.cluster.exploration != nil:
		d.cluster.exploration.note(text)
	default:
		select {
		case <-in.done: // the test may have ended
		default:
			fmt.Fprintln(d.t.Output(), text)
		}
	}
}

// Write receives a message of the instance's logger.
func (in *instance) Write(line []byte) (int, error) {
	if !in.frozen.Load() { // a suspended process notices no timeouts
		in.note("logs %s", strings.TrimSpace(string(line)))
	}
	return len(line), nil
}

func omitTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}

// checkRunning blocks while the instance is frozen, and returns an error if it has crashed.
func (in *instance) checkRunning() error {
	if in.frozen.Load() {
		<-in.crashed.Done()
	}
	if in.hasCrashed() {
		return errCrashed
	}
	return nil
}

// A gatedTransport carries the requests of an instance until it crashes.
type gatedTransport struct {
	transport.Transport
	instance *instance
}

func (t gatedTransport) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := t.Transport.Join(addr, h)
	if err != nil {
		return nil, err
	}
	return gatedNode{identifiedNode{Node: n}, t.instance}, nil
}

type gatedNode struct {
	identifiedNode
	instance *instance
}

var _ idle.Link = gatedNode{}

func (n gatedNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	if held := n.instance.commitsHeld.Load(); held != nil && f.Kind == protocol.Commit.Kind {
		<-*held
	}
	if err := n.instance.checkRunning(); err != nil {
		return transport.Frame{}, err
	}
	resp, err := n.Node.Call(ctx, to, f)
	if crashErr := n.instance.checkRunning(); crashErr != nil {
		return transport.Frame{}, crashErr
	}
	return resp, err
}

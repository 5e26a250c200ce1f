package scheduler

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
)

const (
	sessionTimeout = 6 * time.Second

	minBackoff = 100 * time.Millisecond
	maxBackoff = 30 * time.Second
	// maxDeniedBackoff applies to the topics of other applications in the cluster.
	maxDeniedBackoff = time.Hour

	warningInterval = 10 * time.Minute
)

var (
	errTopicsChanged = errors.New("a topic of the scheduler was deleted")
	errNoGrant       = errors.New(`delivering them needs the grant "schedule"`)
)

// A candidate is a member of one topic's scheduler group. It runs an owner while it has the partition, and a
// standby otherwise.
type candidate struct {
	names
	service       *Service
	logger        *slog.Logger
	activity      activity
	trimmer       trimmer // outlives an owner, whose rounds may fail until the applied commands have freed their space
	warnAboutTrim sync.Once
	denialLogged  bool // belongs to run

	used     chan struct{} // closed once the service has sent a command
	markUsed func()
	joined   atomic.Bool
	owning   atomic.Bool
	lastErr  atomic.Pointer[error] // why the latest membership has failed; nil after a commit

	postCredit atomic.Int64 // the jobs that may still be posted
	hasPosted  atomic.Bool

	repeats atomic.Int64 // the jobs that its owners have dropped

	// These count consecutive failures. They belong to the owner while there is one.
	failures         int
	timeouts         int
	deliveryFailures int
	deliveryErr      error

	nextSweep time.Time // belongs to the owner's sweeper, and outlives one that has given way
}

func newCandidate(s *Service, n names) *candidate {
	c := &candidate{names: n, service: s, logger: s.logger.With("topic", n.topic), used: make(chan struct{})}
	c.markUsed = sync.OnceFunc(func() { close(c.used) })
	c.activity.wakeup, c.activity.urgent = make(chan struct{}, 1), make(chan struct{}, 1)
	return c
}

func (c *candidate) run() {
	s := c.service
	if hooks := s.router.TestHooks(); hooks != nil {
		defer hooks.Handlers.Add(testhook.Handler{Group: c.group, State: func() testhook.HandlerState { return c.activity.state(c.topic) }})()
	}
	if s.joinDelay > 0 {
		sleep.For(s.ctx, s.joinDelay)
	}
	var warning loglimit.Limiter
	for {
		_, changed := s.router.View.Changed()
		if s.retire(c) {
			return
		}
		ids, ok := c.lookUp(s.router)
		if !ok {
			c.reportHiddenCommands()
			select {
			case <-changed:
			case <-s.ctx.Done():
			}
			continue
		}
		acls := s.router.Image().ACLsChangedAt
		if err := c.join(ids); s.ctx.Err() == nil && !errors.Is(err, errTopicsChanged) {
			c.backOff(err, acls, &warning)
		}
	}
}

// reportHiddenCommands logs a denial if the client can see the table of the jobs, but not their commands.
func (c *candidate) reportHiddenCommands() {
	if c.denialLogged {
		return
	}
	if err := c.service.router.ReadDenial(c.service.ctx, c.commands); errors.Is(err, samsa.ErrDenied) {
		c.logDenial(errNoGrant)
	}
}

func (c *candidate) logDenial(err error) {
	if !c.denialLogged {
		c.denialLogged = true
		c.logger.Info("jobs left to other processes", "error", err)
	}
}

// backOff reports a failure if it persists, and waits before the next attempt. After a denial, the wait ends
// once the ACLs differ from the version that the attempt has begun with.
func (c *candidate) backOff(err error, acls samsa.Offset, warning *loglimit.Limiter) {
	c.lastErr.Store(&err)
	c.postCredit.Store(0)
	c.failures++
	if errors.Is(err, samsa.ErrDenied) { // the deletion is left to a candidate that may run rounds
		c.trimmer = trimmer{}
	}
	limit, interrupt := maxBackoff, (<-chan struct{})(nil)
	switch {
	case errors.Is(err, samsa.ErrDenied) && !chans.IsClosed(c.used):
		limit, interrupt = maxDeniedBackoff, c.used
		c.deliveryFailures = 0 // a pause would keep the partition from the candidates that may deliver
		c.logDenial(err)
	case errors.Is(err, samsa.ErrClosed): // the client is shutting down
	case max(c.failures, c.deliveryFailures) > 1 && warning.Allow(warningInterval):
		c.logger.Warn("job scheduler keeps failing", "error", err)
	}
	if interrupt == nil {
		c.activity.set("has failed: " + err.Error())
		defer c.activity.set("")
	}
	router, elapsed := c.service.router, time.After(min(minBackoff<<min(c.failures-1, 20), limit))
	for {
		_, changed := router.View.Changed()
		if errors.Is(err, samsa.ErrDenied) && router.Image().ACLsChangedAt != acls {
			c.failures = 0 // the next attempt may reach a broker that has yet to apply the change
			return
		}
		select {
		case <-changed:
			continue
		case <-elapsed:
		case <-interrupt:
		case <-c.service.ctx.Done():
		}
		return
	}
}

// join is a member of the group until something fails. The consumer's records only wake the owner, which
// reads the commands from its checkpoint on.
func (c *candidate) join(ids topicIDs) error {
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	ctx, fail := context.WithCancelCause(c.service.ctx)
	defer fail(nil)
	goroutines.Go(func() { fail(c.watchTopics(ctx, ids)) })

	var currentStandby atomic.Pointer[standby] // nil while there is an owner
	currentStandby.Store(c.startStandby(ctx, ids))
	defer func() { currentStandby.Swap(nil).stop() }()
	c.awaitStandby(ctx, currentStandby.Load())

	var consumer *samsa.Consumer
	var current tenure
	start := func() {
		c.activity.set(working)
		standby := currentStandby.Swap(nil)
		standby.stop()
		current.start(ctx, func(ctx context.Context) {
			if err := c.own(ctx, consumer, ids, standby); ctx.Err() == nil {
				fail(err)
			}
		})
	}
	// The consumer accepts no assignment until this returns. So an owner cannot commit under a later
	// assignment, with an index that has missed another owner's rounds.
	stop := func() {
		current.stop()
		c.activity.set("")
		currentStandby.Swap(c.startStandby(ctx, ids)).stop()
	}
	consumer, err := unexported.NewHandlerConsumer(c.service.client, samsa.ConsumerConfig{
		Group: c.group, Topics: []string{c.commands}, Manual: true, SessionTimeout: sessionTimeout, Client: "job scheduler",
		OnAssigned: c.ifFirstPartition(start), OnRevoked: c.ifFirstPartition(stop), OnLost: c.ifFirstPartition(stop),
	}, cluster.ConsumerInternals{MemberSuffix: c.service.ids.self.memberSuffix()})
	if err != nil {
		return err
	}
	c.joined.Store(true)
	defer c.joined.Store(false)
	for err == nil {
		var commands []samsa.Record
		commands, err = consumer.Poll(ctx, 4096)
		if slices.ContainsFunc(commands, func(rec samsa.Record) bool { return !isPosted(rec) }) {
			chans.Notify(c.activity.urgent)
		}
		c.activity.wake()
	}
	fail(err)
	stop()
	_ = consumer.Close() // at worst, its session expires
	return context.Cause(ctx)
}

// ifFirstPartition ensures that there is one owner even if somebody has added partitions.
func (c *candidate) ifFirstPartition(do func()) func([]samsa.TopicPartition) {
	return func(ps []samsa.TopicPartition) {
		if slices.Contains(ps, samsa.TopicPartition{Topic: c.commands}) {
			do()
		}
	}
}

// watchTopics returns when the scheduler's topics no longer have the IDs. It wakes the owner after any
// other change, because the topic of the jobs may have come or gone.
func (c *candidate) watchTopics(ctx context.Context, ids topicIDs) error {
	router := c.service.router
	for {
		_, changed := router.View.Changed()
		if current, _ := c.lookUp(router); current != ids {
			return errTopicsChanged
		}
		c.activity.wake()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// A tenure is the goroutine of an owner or a standby. Its methods are safe for concurrent use.
type tenure struct {
	mu      sync.Mutex
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func (t *tenure) start(ctx context.Context, run func(context.Context)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ctx, t.cancel = context.WithCancel(ctx); ctx.Err() == nil {
		t.running.Go(func() { run(ctx) })
	}
}

func (t *tenure) stop() {
	t.mu.Lock()
	if t.cancel != nil {
		t.cancel()
	}
	t.mu.Unlock()
	t.running.Wait()
}

// Package endpointtest connects the Kafka listeners of package kafkatest to package samsatest. It translates the
// requests of clients into the activity that WaitIdle waits for, and into the points of Explore, which decides on
// all faults. Each instance of a deployed service has its own listener, so its address identifies its clients.
package endpointtest

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/kafka"
	"github.com/samsalog/samsa/internal/unexported"
)

// Config configures an [Endpoint].
type Config struct {
	Client   *samsa.Client // the listener's connection to the test cluster
	Owner    *samsa.Client // the client of the instance that the endpoint serves; nil for the test's own clients
	Listener net.Listener  // nil means a loopback port
	Quick    bool          // omit the waits that only save work in production, and work in a synctest bubble
}

// An Endpoint is the network listener of a Kafka listener. It implements [kafka.TestListener].
type Endpoint struct {
	net.Listener
	client  *samsa.Client
	process testhook.Process // nil without an owner
	quick   bool
	server  *kafka.Listener
	clients *clients
}

var _ kafka.TestListener = (*Endpoint)(nil)

// New returns an endpoint, which reports to the cluster once a Kafka listener serves it.
func New(cfg Config) (*Endpoint, error) {
	e := &Endpoint{Listener: cfg.Listener, client: cfg.Client, quick: cfg.Quick, clients: newClients()}
	if cfg.Owner != nil {
		e.process = processOf(cfg.Owner)
	}
	if e.Listener == nil && e.process == nil {
		unexported.Router(e.client).TestHooks().WatchClock()
	}
	var err error
	if e.Listener == nil {
		e.Listener, err = e.listen()
	}
	return e, err
}

// IsDeployed reports whether a client belongs to an instance of a deployed service.
func IsDeployed(client *samsa.Client) bool { return processOf(client) != nil }

func processOf(client *samsa.Client) testhook.Process {
	p, _ := unexported.Router(client).TestObserver().(testhook.Process)
	return p
}

// Attach implements [kafka.TestListener].
func (e *Endpoint) Attach(server *kafka.Listener) {
	e.server = server
	unexported.Router(e.client).TestHooks().Endpoints.Add(testhook.Endpoint{Process: e.process, State: e.clients.state, Evict: e.evict})
}

// DelaysFirstRebalance implements [kafka.TestListener].
func (e *Endpoint) DelaysFirstRebalance() bool { return !e.quick }

// ExpectClient makes WaitIdle wait briefly for a client that has got the address, and has yet to connect.
func (e *Endpoint) ExpectClient() { e.clients.noteConnecting() }

// Authorize returns the listener's Config.Authorize, given the test's own, which may be nil. It denies a dead
// process everything. Its clients then give up at once, whereas they would retry for minutes after a disconnect.
func (e *Endpoint) Authorize(own func(samsa.Request) error) func(samsa.Request) error {
	if e.process == nil {
		return own
	}
	return func(req samsa.Request) error {
		switch {
		case e.process.IsDead():
			return errors.New("the instance has crashed or exited")
		case own == nil:
			return nil
		}
		return own(req)
	}
}

func (e *Endpoint) evict(ctx context.Context, group string) {
	if group == "" {
		for _, id := range e.clients.takeTransactions() {
			_ = e.client.AbortTransaction(ctx, id) // otherwise it times out
		}
	}
	for _, m := range e.clients.takeMembers(group) {
		e.server.RemoveMember(ctx, m.joinedBy, m.group, m.id)
	}
}

// NewInterceptor implements [kafka.TestListener].
func (e *Endpoint) NewInterceptor() kafka.Interceptor {
	e.clients.noteConnecting()
	hasFetched := false
	return func(ctx context.Context, req kmsg.Request, serve kafka.ServeFunc) (kmsg.Response, error) {
		if key := kmsg.Key(req.Key()); !hasFetched && (key == kmsg.Fetch || key == kmsg.ShareFetch) {
			hasFetched = true
			e.clients.noteConsuming()
		}
		defer e.clients.begin(req)()
		if e.process == nil {
			return e.serveAndObserve(ctx, req, serve)
		}
		return e.serveProcess(ctx, req, serve)
	}
}

func (e *Endpoint) serveAndObserve(ctx context.Context, req kmsg.Request, serve kafka.ServeFunc) (kmsg.Response, error) {
	if fetch, ok := req.(*kmsg.FetchRequest); ok && e.quick {
		return e.fetch(ctx, fetch, serve)
	}
	resp, err := serve(ctx, req)
	if err != nil {
		return nil, err
	}
	if event := e.clients.observe(req, resp); event != "" && e.process != nil {
		e.process.NoteProgress(event)
	}
	return resp, nil
}

// denialDelay lets virtual time pass although a dead process retries without a backoff.
const denialDelay = 20 * time.Millisecond

// serveProcess handles a request of a deployed service.
func (e *Endpoint) serveProcess(ctx context.Context, req kmsg.Request, serve kafka.ServeFunc) (kmsg.Response, error) {
	key := kmsg.Key(req.Key())
	if key != kmsg.Fetch {
		e.process.AwaitTurn(key == kmsg.OffsetCommit || key == kmsg.EndTxn)
	}
	if !e.process.IsDead() {
		resp, err := e.serveWithFaults(ctx, req, serve)
		if !e.process.IsDead() {
			return resp, err
		}
		e.evict(ctx, "") // the request may have added a member since the crash
	}
	sleep.For(ctx, denialDelay)
	return serve(ctx, req)
}

// Package cluster sends each request of a client to the broker that can answer it: the
// leader of a partition, the coordinator of a group, or the controller.
//
// A [Router] finds that broker in the client's view of the metadata. It waits while the
// view names none, and ends a call once newer metadata names another broker. It
// implements what producers and consumers need from a cluster.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/span"
)

// ErrClosed says that the client has been closed.
var ErrClosed = errors.New("closed")

// errMoved ends a call to a broker that newer metadata has replaced.
var errMoved = errors.New("samsa: the leader has changed")

// A View is what a client knows of the cluster's metadata: a broker's own tables, or a
// copy of them.
type View interface {
	Topic(name string) (partition.Topic, bool)
	TopicByID(id partition.UUID) (partition.Topic, bool)
	Topics() []partition.Topic
	State(id partition.ID) (partition.State, bool)
	Broker(id partition.BrokerID) (partition.Broker, bool)
	Brokers() []partition.Broker
	Controller() partition.BrokerID
	Voters() []partition.BrokerID
	Cluster() partition.UUID
	// InTouch reports whether the view follows the cluster. False: it may be old.
	InTouch() bool
	// Changed returns the offset of the newest metadata, and a channel that is closed
	// at the next change.
	Changed() (log.Offset, <-chan struct{})
	// Outdated returns a flag that is set before the next change becomes visible.
	Outdated() *atomic.Bool
}

// A Link sends one request to one broker and returns its answer.
type Link func(ctx context.Context, b partition.Broker, f transport.Frame) (transport.Frame, error)

// A Router routes the requests of one client. Its methods may be called at any time, from
// any goroutine.
type Router struct {
	View   View
	Logger *slog.Logger

	// Home is the broker that this client belongs to, and Append has it append a batch, by a
	// function call. Nil: the client belongs to no broker. All other brokers get batches as
	// messages.
	Home   partition.BrokerID
	Append func(context.Context, partition.ProduceRequest, log.Batch) partition.ProduceResponse

	link  Link
	ctx   context.Context // ends with the client
	close context.CancelFunc
	ended sync.WaitGroup

	gaveUp    atomic.Bool  // the last Refresh was in vain
	listeners atomic.Int32 // open ones that work through this client; see Listens

	mu    sync.Mutex // guards all below
	spans span.Stock
	// The calls under way. The function of a call reports whether its broker is still the
	// right one.
	flights map[*span.Span]func() bool
	missing map[string]bool // topics that do not exist, as the log has been told
	// Brokers of a release without fetch sessions, by the epoch in which they said so. After an
	// upgrade a broker has a higher one.
	sessionless map[partition.BrokerID]partition.BrokerEpoch
}

var (
	_ produce.Cluster = (*Router)(nil)
	_ consume.Cluster = (*Router)(nil)
)

// New returns a router that finds brokers in v and reaches them by l. Close it when it is
// no longer needed.
func New(v View, l Link, logger *slog.Logger) *Router {
	r := &Router{View: v, Logger: logger, link: l, flights: make(map[*span.Span]func() bool), missing: make(map[string]bool), sessionless: make(map[partition.BrokerID]partition.BrokerEpoch)}
	r.ctx, r.close = context.WithCancel(context.Background())
	r.ended.Go(r.watch)
	return r
}

// Close ends all calls with [ErrClosed], and waits for the router's goroutines.
func (r *Router) Close() {
	r.close()
	r.ended.Wait()
}

// Context returns a context that ends with the router.
func (r *Router) Context() context.Context { return r.ctx }

// Calls returns the number of requests under way.
func (r *Router) Calls() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.flights)
}

// watch ends the calls to brokers that newer metadata has replaced. A broker that was cut
// off would never answer them.
func (r *Router) watch() {
	for {
		_, changed := r.View.Changed()
		ended := r.ctx.Err() != nil
		r.mu.Lock()
		for s, right := range r.flights {
			if ended {
				s.End(ErrClosed)
			} else if !right() {
				s.End(errMoved)
			}
		}
		if ended {
			r.spans.Clear()
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		select {
		case <-changed:
		case <-r.ctx.Done():
		}
	}
}

// invoke sends one request to one broker and decodes the response. See [Router.call] for right.
func invoke[Req, Resp any](ctx context.Context, r *Router, m *protocol.Method[Req, Resp], to partition.BrokerID, req Req, right func() bool) (Resp, error) {
	resp, _, err := invokeForData(ctx, r, m, to, req, right)
	return resp, err
}

// invokeForData is like [invoke], but also returns the record batches of the response.
func invokeForData[Req, Resp any](ctx context.Context, r *Router, m *protocol.Method[Req, Resp], to partition.BrokerID, req Req, right func() bool) (resp Resp, data [][]byte, err error) {
	f, err := r.call(ctx, to, m.RequestFrame(req), right)
	if err != nil {
		return resp, nil, err
	}
	resp, err = m.DecodeResponse(f.Head)
	return resp, f.Data, err
}

// call sends one request to one broker. The call ends early once right returns false.
func (r *Router) call(ctx context.Context, to partition.BrokerID, f transport.Frame, right func() bool) (got transport.Frame, err error) {
	err = r.reach(ctx, to, right, func(ctx context.Context, b partition.Broker) (err error) {
		got, err = r.link(ctx, b, f)
		if errors.Is(err, transport.ErrClosed) {
			r.close() // this client's own node is gone, and with it every way to a broker
		}
		return err
	})
	if err == nil && got.Kind != f.Kind {
		err = fmt.Errorf("samsa: broker %d answered kind %d with kind %d", to, f.Kind, got.Kind)
	}
	return got, err
}

// reach runs send with a broker. The context of send ends early once right returns false. If the
// error matches [transport.ErrRefused], the broker has got nothing.
func (r *Router) reach(ctx context.Context, to partition.BrokerID, right func() bool, send func(context.Context, partition.Broker) error) error {
	b, ok := r.View.Broker(to)
	if !ok {
		return fmt.Errorf("broker %d is not known: %w", to, transport.ErrRefused)
	}
	r.mu.Lock()
	s := r.spans.Take(ctx)
	r.flights[s] = right
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		delete(r.flights, s)
		r.spans.Give(s)
		r.mu.Unlock()
	}()
	switch {
	case r.ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrClosed, transport.ErrRefused)
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", context.Cause(ctx), transport.ErrRefused)
	case !right():
		return fmt.Errorf("%w: %w", errMoved, transport.ErrRefused)
	}
	return send(s.Ctx, b)
}

// Until calls look at each change of the metadata until it returns true. It returns an
// error if ctx or the client ends first.
func (r *Router) Until(ctx context.Context, look func() bool) error {
	for {
		_, changed := r.View.Changed()
		if look() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-r.ctx.Done():
			return ErrClosed
		}
	}
}

// Pause waits 10 ms, or until changed is closed. It returns an error if ctx or the client
// ends first.
func (r *Router) Pause(ctx context.Context, changed <-chan struct{}) error {
	timer := time.NewTimer(10 * time.Millisecond)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.ctx.Done():
		return ErrClosed
	}
	return nil
}

// MetadataLevel returns the level of the cluster's metadata, as far as the view knows it.
func (r *Router) MetadataLevel() int32 {
	if v, ok := r.View.(interface{ MetadataLevel() int32 }); ok {
		return v.MetadataLevel()
	}
	return 1
}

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
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/span"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/base/wallclock"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/transport"
)

// ErrClosed is returned by calls on a closed client.
var ErrClosed = errors.New("closed")

// errLeaderChanged cancels a call whose target is no longer the right broker, according to newer
// metadata.
var errLeaderChanged = errors.New("samsa: the leader has changed")

// A BrokerCallFunc sends one request to one broker and returns the response.
type BrokerCallFunc func(ctx context.Context, b partition.Broker, f transport.Frame) (transport.Frame, error)

// A Router routes the requests of one client. It is safe for concurrent use.
type Router struct {
	View   View
	Logger *slog.Logger
	Link   idle.Condition // for the client's long polls; nil if no broker is in this process

	// Silence is the transport's limit for an unresponsive peer, or zero if it has none.
	Silence time.Duration

	// LocalBroker is the broker that owns this client, and AppendLocally appends a batch there by a
	// direct function call. AppendLocally is nil for a dialled client. Batches for any other broker
	// are sent as frames.
	LocalBroker   partition.BrokerID
	AppendLocally func(context.Context, partition.ProduceRequest, log.Batch) partition.ProduceResponse
	// StartAppendLocally is the two-step form of AppendLocally, and may be nil. See
	// [Router.StartProduce].
	StartAppendLocally func(context.Context, partition.ProduceRequest, log.Batch) (_ partition.ProduceResponse, wait func(context.Context) partition.Code)
	// AppendLocallyIf is the conditional form of AppendLocally, and may be nil.
	AppendLocallyIf func(context.Context, partition.ProduceIfRequest, log.Batch) partition.ProduceIfResponse
	// BufferLocally is the form of AppendLocally that never waits, and may be nil.
	BufferLocally BufferedAppender
	// CompactLocally compacts that broker's replica of a partition at once, for package samsatest.
	CompactLocally func(ctx context.Context, id partition.ID, upTo log.Offset, after time.Duration) error
	// LocalACLs returns that broker's policy, and whether it has been current. It is nil for a dialled client.
	LocalACLs func() (policy *acl.Policy, caughtUp bool)
	// Clock is that broker's wall clock, or nil for a dialled client.
	Clock *wallclock.Clock
	// MaxTransactionTimeout is that broker's limit, or 0 for a dialled client.
	MaxTransactionTimeout time.Duration

	callBroker BrokerCallFunc
	ctx        context.Context // cancelled when the router is closed
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
	values     sync.Map // see Value

	lastSyncFailed atomic.Bool  // whether the last syncMetadataBestEffort failed
	openListeners  atomic.Int32 // number of open listeners; see RegisterListener

	testHooks    atomic.Pointer[testhook.Registry] // nil outside a test cluster
	testObserver atomic.Pointer[testhook.Observer]

	acls atomic.Pointer[fetchedACLs] // only for a dialled client

	withoutFetchSessions  rejectingBrokers
	withoutSharedRequests rejectingBrokers

	usableIDs usableIDs   // see IsForeignID
	servesApp atomic.Bool // see MarkApp

	writeHolds atomic.Pointer[[]*writeHold] // replaced under mu; see HoldWrites

	peers peerMonitor

	mu           sync.Mutex // guards the fields below
	callContexts span.Stock
	// callsInFlight holds the calls in flight. Each function reports whether the call's target is
	// still the right broker.
	callsInFlight map[callEnder]func() bool
	declarations  map[*Declaration]bool // one pointer for each call of Declare
	missingTopics map[string]bool       // topics for which a "not found" warning has been logged
}

// A callEnder cancels the context of a call in flight.
type callEnder interface{ End(cause error) }

var (
	_ produce.Cluster = (*Router)(nil)
	_ consume.Cluster = (*Router)(nil)
)

// New returns a router that looks brokers up in v and reaches them through l. The caller must close
// it.
func New(v View, l BrokerCallFunc, logger *slog.Logger) *Router {
	r := &Router{View: v, Logger: logger, callBroker: l, callsInFlight: make(map[callEnder]func() bool), declarations: make(map[*Declaration]bool), missingTopics: make(map[string]bool)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.peers = peerMonitor{router: r, lossDetector: lossDetector{ctx: r.ctx, send: l}}
	r.goroutines.Go(r.cancelStaleCalls)
	return r
}

// Close cancels all calls with [ErrClosed], and waits for the router's goroutines to exit.
func (r *Router) Close() {
	r.cancel()
	r.goroutines.Wait()
}

// PollLink implements [consume.Cluster].
func (r *Router) PollLink() idle.Condition { return r.Link }

// SilenceLimit implements [consume.Cluster].
func (r *Router) SilenceLimit() time.Duration { return r.Silence }

// Context returns a context that is cancelled when the router is closed.
func (r *Router) Context() context.Context { return r.ctx }

// CallsInFlight returns the number of requests in flight.
func (r *Router) CallsInFlight() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.callsInFlight)
}

// cancelStaleCalls runs until the router is closed. After each metadata change, it cancels the
// calls whose target is no longer the right broker, because a partitioned broker might never
// respond to them.
func (r *Router) cancelStaleCalls() {
	for {
		_, changed := r.View.Changed()
		ended := r.ctx.Err() != nil
		r.mu.Lock()
		for s, stillTarget := range r.callsInFlight {
			if ended {
				s.End(ErrClosed)
			} else if !stillTarget() {
				s.End(errLeaderChanged)
			}
		}
		if ended {
			r.callContexts.Clear()
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		r.peers.scheduleOutageCheck()
		select {
		case <-changed:
		case <-r.ctx.Done():
		}
	}
}

// invoke sends one request to one broker and decodes the response. The call is cancelled once
// stillTarget returns false. If the ACLs deny the request, it returns the response together with an
// error that matches Denied and names the missing permission.
func invoke[Req, Resp any](ctx context.Context, r *Router, m *protocol.Method[Req, Resp], to partition.BrokerID, req Req, stillTarget func() bool) (Resp, error) {
	resp, data, err := invokeForData(ctx, r, m, to, req, stillTarget)
	if err == nil {
		err = protocol.Denial(data)
	}
	return resp, err
}

// invokeForData is like [invoke], but also returns the record batches of the response.
func invokeForData[Req, Resp any](ctx context.Context, r *Router, m *protocol.Method[Req, Resp], to partition.BrokerID, req Req, stillTarget func() bool) (resp Resp, data [][]byte, err error) {
	f, err := r.callWithMaxWait(ctx, to, m.RequestFrame(req), maxWaitOf(&req), stillTarget)
	if err != nil {
		return resp, nil, err
	}
	resp, err = m.DecodeResponse(f.Head)
	return resp, f.Data, err
}

// call sends one frame to one broker. The call is cancelled once stillTarget returns false.
func (r *Router) call(ctx context.Context, to partition.BrokerID, f transport.Frame, stillTarget func() bool) (transport.Frame, error) {
	return r.callWithMaxWait(ctx, to, f, 0, stillTarget)
}

// callWithMaxWait is [Router.call] for a request that lets the broker delay its response by maxWait.
func (r *Router) callWithMaxWait(ctx context.Context, to partition.BrokerID, f transport.Frame, maxWait time.Duration, stillTarget func() bool) (got transport.Frame, err error) {
	err = r.trackCall(ctx, to, stillTarget, func(ctx context.Context, b partition.Broker) (err error) {
		got, err = r.peers.call(ctx, b, f, maxWait)
		if errors.Is(err, transport.ErrClosed) {
			r.cancel() // the client's own transport node is closed, so no broker can be reached again
		}
		return err
	})
	if err == nil && got.Kind != f.Kind {
		err = fmt.Errorf("samsa: broker %d answered kind %d with kind %d", to, f.Kind, got.Kind)
	}
	return got, err
}

// trackCall looks up a broker and runs send as a call in flight. stillTarget is evaluated at the
// start and after each metadata change, and send's context is cancelled once it returns false. If
// the error matches [transport.ErrRefused], the broker has not received the request.
func (r *Router) trackCall(ctx context.Context, to partition.BrokerID, stillTarget func() bool, send func(context.Context, partition.Broker) error) error {
	b, ok := r.View.Broker(to)
	if !ok {
		return fmt.Errorf("broker %d is not known: %w", to, transport.ErrRefused)
	}
	callCtx, ender := r.beginCall(ctx, stillTarget)
	defer r.endCall(ender)
	switch {
	case r.ctx.Err() != nil:
		return fmt.Errorf("%w: %w", ErrClosed, transport.ErrRefused)
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", context.Cause(ctx), transport.ErrRefused)
	case !stillTarget():
		return fmt.Errorf("%w: %w", errLeaderChanged, transport.ErrRefused)
	}
	return send(callCtx, b)
}

// beginCall registers a call in flight and returns its context. A producer has a context for each
// partition and a consumer one for each fetch. These are too many for callContexts, so the router
// cancels them directly.
func (r *Router) beginCall(ctx context.Context, stillTarget func() bool) (context.Context, callEnder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var call callEnder
	switch own := ctx.(type) {
	case *produce.AttemptContext:
		call = own
	case *consume.FetchContext:
		call = own
	default:
		s := r.callContexts.Take(ctx)
		ctx, call = s.Ctx, s
	}
	r.callsInFlight[call] = stillTarget
	return ctx, call
}

func (r *Router) endCall(call callEnder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.callsInFlight, call)
	if s, ok := call.(*span.Span); ok {
		r.callContexts.Give(s)
	}
}

// WaitUntil evaluates cond now and after each metadata change, until it returns true. It returns an
// error if ctx is done or the router is closed first.
func (r *Router) WaitUntil(ctx context.Context, cond func() bool) error {
	for {
		_, changed := r.View.Changed()
		if cond() {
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

const defaultBackoff = 10 * time.Millisecond

// Pause is the backoff between retries. It waits for 10 ms or until changed is closed, and returns
// an error if ctx is done or the router is closed first.
func (r *Router) Pause(ctx context.Context, changed <-chan struct{}) error {
	return r.pauseFor(ctx, defaultBackoff, changed)
}

func (r *Router) pauseFor(ctx context.Context, backoff time.Duration, changed <-chan struct{}) error {
	select {
	case <-changed:
	case <-time.After(backoff):
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-r.ctx.Done():
		return ErrClosed
	}
	return nil
}

// WrapError prefixes err with "samsa: " and the operation that failed. It returns nil if err is
// nil.
func WrapError(op string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("samsa: %s: %w", op, err)
}

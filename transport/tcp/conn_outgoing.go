package tcp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/samsalog/samsa/transport"
)

// An outgoingConn is a connection that this node dialed. It sends requests and receives their
// responses.
type outgoingConn struct {
	*connection
	peerMaxMessage int         // size of the largest request that the peer accepts
	expiresAt      time.Time   // after this time, new calls use a new connection
	stopCloseHook  func() bool // cancels the callback that closes the connection when the node closes

	mu          sync.Mutex // guards the fields below
	calls       map[uint32]*pendingCall
	lastID      uint32       // ID of the most recent call
	retired     bool         // true if the connection accepts no new calls
	readingCall *pendingCall // the call whose goroutine has the reader role, if any
}

// A pendingCall is a call that is waiting for its response.
type pendingCall struct {
	id      uint32
	request *outMessage
	result  chan callResult // has capacity 1, so sending never blocks
}

// A callResult is the response to a call, or its error.
type callResult struct {
	resp transport.Frame
	err  error
}

// errRetired means that the connection accepts no new calls. The request was not sent.
var errRetired = errors.New("the connection is closing")

// errConnFull means that the connection already has maxCalls in flight. The request was not sent.
var errConnFull = errors.New("the connection has too many calls")

// call sends a request and waits until the response arrives, ctx is done, or nodeClosed is closed.
func (o *outgoingConn) call(ctx context.Context, nodeClosed <-chan struct{}, req transport.Frame) (transport.Frame, error) {
	p, err := o.addCall(req)
	if err != nil {
		return transport.Frame{}, err
	}
	isReader := o.acquireReader()
	o.w.sendRequest(p.request)
	if isReader {
		o.readInline(ctx, p)
	}
	select {
	case out := <-p.result:
		if out.err != nil && isClosed(nodeClosed) { // closing the node is what broke the connection
			return transport.Frame{}, transport.ErrClosed
		}
		return out.resp, out.err
	case <-nodeClosed:
		return transport.Frame{}, transport.ErrClosed
	case <-ctx.Done():
	}
	completed := !o.removeCall(p.id)
	if o.w.abandon(p.request) {
		return transport.Frame{}, fmt.Errorf("%w: %w", transport.ErrRefused, ctx.Err())
	}
	if !completed {
		o.w.sendAsync(newControl(typeCancel, p.id))
	}
	return transport.Frame{}, ctx.Err()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// addCall assigns a call ID to req and registers the call, so that its response can be matched.
func (o *outgoingConn) addCall(req transport.Frame) (*pendingCall, error) {
	p := &pendingCall{request: newOutMessage(typeRequest, 0, req), result: make(chan callResult, 1)}
	if p.request.totalLen > o.peerMaxMessage || len(p.request.table) > maxFragmentSize {
		return nil, fmt.Errorf("%w: a request of %d bytes with %d elements is too large", transport.ErrRefused, p.request.totalLen, len(req.Data))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.retired {
		return nil, errRetired
	}
	if len(o.calls) >= maxCalls {
		return nil, errConnFull
	}
	for o.lastID++; o.lastID == 0 || o.calls[o.lastID] != nil; o.lastID++ { // IDs wrap around; skip 0 and any still in use
	}
	p.id, p.request.callID = o.lastID, o.lastID
	o.calls[p.id] = p
	o.keepalive.inFlight.Add(1)
	return p, nil
}

// removeCall unregisters a call, and reports whether it was still pending.
func (o *outgoingConn) removeCall(id uint32) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.removeCallLocked(id) != nil
}

// removeCallLocked unregisters a call and returns it, or nil if it was not pending. The caller must
// hold o.mu.
func (o *outgoingConn) removeCallLocked(id uint32) *pendingCall {
	p := o.calls[id]
	if p != nil {
		delete(o.calls, id)
		o.keepalive.inFlight.Add(-1)
		o.closeIfDrained()
	}
	return p
}

// admit implements [admitter]. It skips responses to calls that are no longer pending.
func (o *outgoingConn) admit(h header, _ int) refusal {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.calls[h.callID] == nil {
		return refusedAbandoned
	}
	return 0
}

// release implements [admitter]. Responses are not charged to a memory budget.
func (o *outgoingConn) release(int) {}

// readLoop delivers responses until the connection breaks, or until no calls are pending and it can
// release the reader role.
func (o *outgoingConn) readLoop() {
	for {
		m, err := o.r.next()
		if err == nil {
			err = o.receive(m)
		}
		if err != nil {
			o.readFailed(err)
			return
		}
		if o.keepalive.inFlight.Load() == 0 && o.releaseReader() {
			return
		}
	}
}

// readInline reads on the calling goroutine until p has its result or ctx is done, which saves a
// goroutine handoff for the response. It also stops at a fragment that is too large for the read
// buffer. The caller must have the reader role, which readInline releases or passes on.
func (o *outgoingConn) readInline(ctx context.Context, p *pendingCall) {
	o.mu.Lock()
	o.readingCall = p
	o.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.readingCall == p {
			o.keepalive.interrupt()
		}
	})
	var err error
	for err == nil && len(p.result) == 0 {
		var m *inMessage
		if err = o.r.peekFragment(); err == nil {
			m, err = o.r.readFragment()
		}
		if m != nil {
			err = o.receive(m)
		}
	}
	stop()
	o.mu.Lock()
	o.readingCall = nil
	o.keepalive.interrupted.Store(false)
	noCalls := len(o.calls) == 0
	o.mu.Unlock()
	switch {
	case err != nil && err != errInterrupted && err != errFragmentTooLong:
		o.readFailed(err)
	case !noCalls:
		o.holdCount = holdAfterConcurrency
		o.startReader()
	case !o.releaseReader():
		o.startReader()
	}
}

// readFailed tears down the connection after a read error, and fails all pending calls.
func (o *outgoingConn) readFailed(err error) {
	if errors.Is(err, io.EOF) {
		err = errors.New("the other node closed the connection")
	}
	o.failCalls(o.w.fail(err))
	o.w.waitIdle()
	o.unregister()
	o.stopCloseHook()
}

// receive processes one message or control fragment from the peer.
func (o *outgoingConn) receive(m *inMessage) error {
	switch m.typ {
	case typePing:
		o.w.sendKeepalive(typePong)
	case typePong:
	case typeGoaway:
		o.handleGoaway(m.callID)
	case typeResponse, typeError, typeRefused:
		if m.refusal != 0 {
			return nil
		}
		o.mu.Lock()
		p := o.removeCallLocked(m.callID)
		o.mu.Unlock()
		if p != nil {
			p.result <- m.result()
		}
	default:
		return fmt.Errorf("%w: unexpected fragment of type %d", errProtocol, m.typ)
	}
	return nil
}

// result converts a response, error or refusal message into the result of its call.
func (m *inMessage) result() callResult {
	f := m.frame()
	switch m.typ {
	case typeError:
		return callResult{err: &transport.RemoteError{Text: string(f.Head)}}
	case typeRefused:
		reason := refusal(0)
		if len(f.Head) == 1 {
			reason = refusal(f.Head[0])
		}
		if reason == refusedUnknownKind {
			return callResult{err: transport.ErrUnknownKind}
		}
		return callResult{err: fmt.Errorf("%w: %v", transport.ErrRefused, reason)}
	default:
		return callResult{resp: f}
	}
}

// handleGoaway retires the connection, and fails the calls with IDs after last, which the peer has
// not accepted.
func (o *outgoingConn) handleGoaway(last uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.retired = true
	defer o.closeIfDrained()
	for id := range o.calls {
		if int32(id-last) > 0 {
			o.removeCallLocked(id).result <- callResult{err: fmt.Errorf("%w: %v", transport.ErrRefused, refusedClosing)}
		}
	}
}

// failCalls retires a broken connection and fails all of its pending calls.
func (o *outgoingConn) failCalls(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.retired = true
	for id, p := range o.calls {
		kind := transport.ErrBroken
		if o.w.abandon(p.request) {
			kind = transport.ErrRefused // the request was not fully written, so it cannot have been handled
		}
		o.removeCallLocked(id).result <- callResult{err: fmt.Errorf("%w: %w", kind, err)}
	}
}

// usable reports whether the connection accepts new calls. It first retires the connection if it
// has expired by now.
func (o *outgoingConn) usable(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.retired && now.After(o.expiresAt) {
		o.retired = true
		o.closeIfDrained()
	}
	return !o.retired
}

// closeIfDrained closes the connection if it is retired and has no pending calls. The caller must
// hold o.mu.
func (o *outgoingConn) closeIfDrained() {
	if o.retired && len(o.calls) == 0 {
		_ = o.w.fail(errRetired)
	}
}

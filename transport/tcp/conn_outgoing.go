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

// An outgoing link carries the calls of this node.
type outgoing struct {
	*link
	peerMax int         // largest request that the peer accepts
	until   time.Time   // then another connection replaces this one
	free    func() bool // forgets that the connection ends with the node

	mu      sync.Mutex // guards all below
	calls   map[uint32]*pending
	last    uint32   // number of the newest call
	retired bool     // takes no more calls
	leader  *pending // call whose goroutine reads; nil: another goroutine reads, or none
}

// A pending call waits for its answer.
type pending struct {
	number  uint32
	request *outbound
	outcome chan outcome // has room for one
}

type outcome struct {
	answer transport.Frame
	err    error
}

// errRetired says that a link takes no more calls. Nothing was sent.
var errRetired = errors.New("the connection is closing")

// errFull says that a link has as many calls as the peer accepts. Nothing was sent.
var errFull = errors.New("the connection has too many calls")

// call sends a request and waits for the answer, for ctx, or for gone.
func (o *outgoing) call(ctx context.Context, gone <-chan struct{}, req transport.Frame) (transport.Frame, error) {
	p, err := o.begin(req)
	if err != nil {
		return transport.Frame{}, err
	}
	leads := o.claim()
	o.w.send(p.request)
	if leads {
		o.lead(ctx, p)
	}
	select {
	case out := <-p.outcome:
		if out.err != nil && isClosed(gone) { // the connection broke for that reason
			return transport.Frame{}, transport.ErrClosed
		}
		return out.answer, out.err
	case <-gone:
		return transport.Frame{}, transport.ErrClosed
	case <-ctx.Done():
	}
	answered := !o.forget(p.number)
	if o.w.drop(p.request) {
		return transport.Frame{}, fmt.Errorf("%w: %w", transport.ErrRefused, ctx.Err())
	}
	if !answered {
		o.w.post(newSignal(typeCancel, p.number))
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

// begin makes a call known, so that its answer finds it.
func (o *outgoing) begin(req transport.Frame) (*pending, error) {
	p := &pending{request: newOutbound(typeRequest, 0, req), outcome: make(chan outcome, 1)}
	if p.request.whole > o.peerMax || len(p.request.table) > maxFragment {
		return nil, fmt.Errorf("%w: a request of %d bytes with %d elements is too large", transport.ErrRefused, p.request.whole, len(req.Data))
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.retired {
		return nil, errRetired
	}
	if len(o.calls) >= maxCalls {
		return nil, errFull
	}
	for o.last++; o.last == 0 || o.calls[o.last] != nil; o.last++ { // after 4 billion calls the numbers begin again
	}
	p.number, p.request.call = o.last, o.last
	o.calls[p.number] = p
	o.p.open.Add(1)
	return p, nil
}

// forget takes a call off the list, and reports whether it was there.
func (o *outgoing) forget(number uint32) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.take(number) != nil
}

// take is forget for those that hold o.mu.
func (o *outgoing) take(number uint32) *pending {
	p := o.calls[number]
	if p != nil {
		delete(o.calls, number)
		o.p.open.Add(-1)
		o.closeIfDone()
	}
	return p
}

// admit implements [gate]. Answers that nothing waits for are skipped.
func (o *outgoing) admit(h header, _ int) refusal {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.calls[h.call] == nil {
		return refusedLate
	}
	return 0
}

// release implements [gate].
func (o *outgoing) release(int) {}

// read delivers answers until the connection breaks, or until no call waits.
func (o *outgoing) read() {
	for {
		m, err := o.r.next()
		if err == nil {
			err = o.receive(m)
		}
		if err != nil {
			o.broke(err)
			return
		}
		if o.p.open.Load() == 0 && o.leave() {
			return
		}
	}
}

// lead delivers answers on the goroutine of a call, until that call is answered or its ctx ends. So no
// other goroutine wakes up for the answer.
func (o *outgoing) lead(ctx context.Context, p *pending) {
	o.mu.Lock()
	o.leader = p
	o.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.leader == p {
			o.p.interrupt()
		}
	})
	var err error
	for err == nil && len(p.outcome) == 0 {
		var m *inbound
		if err = o.r.await(); err == nil {
			m, err = o.r.fragment()
		}
		if m != nil {
			err = o.receive(m)
		}
	}
	stop()
	o.mu.Lock()
	o.leader = nil
	o.p.interrupted.Store(false)
	alone := len(o.calls) == 0
	o.mu.Unlock()
	switch {
	case err != nil && err != errInterrupted && err != errLong:
		o.broke(err)
	case !alone:
		o.shared = sharedFor
		o.resume()
	case !o.leave():
		o.resume()
	}
}

// broke ends the connection, because reading from it failed.
func (o *outgoing) broke(err error) {
	if errors.Is(err, io.EOF) {
		err = errors.New("the other node closed the connection")
	}
	o.end(o.w.fail(err))
	o.w.await()
	o.remove()
	o.free()
}

func (o *outgoing) receive(m *inbound) error {
	switch m.typ {
	case typePing:
		o.w.beat(typePong)
	case typePong:
	case typeGoaway:
		o.goaway(m.call)
	case typeAnswer, typeError, typeRefused:
		if m.refusal != 0 {
			return nil
		}
		o.mu.Lock()
		p := o.take(m.call)
		o.mu.Unlock()
		if p != nil {
			p.outcome <- m.outcome()
		}
	default:
		return fmt.Errorf("%w: unexpected fragment of type %d", errProtocol, m.typ)
	}
	return nil
}

func (m *inbound) outcome() outcome {
	f := m.frame()
	switch m.typ {
	case typeError:
		return outcome{err: &transport.RemoteError{Text: string(f.Head)}}
	case typeRefused:
		reason := refusal(0)
		if len(f.Head) == 1 {
			reason = refusal(f.Head[0])
		}
		if reason == refusedKind {
			return outcome{err: transport.ErrUnknownKind}
		}
		return outcome{err: fmt.Errorf("%w: %v", transport.ErrRefused, reason)}
	default:
		return outcome{answer: f}
	}
}

// goaway ends the calls after last, which the peer has not accepted.
func (o *outgoing) goaway(last uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.retired = true
	defer o.closeIfDone()
	for number := range o.calls {
		if int32(number-last) > 0 {
			o.take(number).outcome <- outcome{err: fmt.Errorf("%w: %v", transport.ErrRefused, refusedClosing)}
		}
	}
}

// end ends all calls, because the connection broke.
func (o *outgoing) end(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.retired = true
	for number, p := range o.calls {
		kind := transport.ErrBroken
		if o.w.drop(p.request) {
			kind = transport.ErrRefused // its last byte was not written
		}
		o.take(number).outcome <- outcome{err: fmt.Errorf("%w: %w", kind, err)}
	}
}

// usable reports whether the link takes calls at a time.
func (o *outgoing) usable(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.retired && now.After(o.until) {
		o.retired = true
		o.closeIfDone()
	}
	return !o.retired
}

// closeIfDone closes a retired connection that has no calls. The caller holds o.mu.
func (o *outgoing) closeIfDone() {
	if o.retired && len(o.calls) == 0 {
		_ = o.w.fail(errRetired)
	}
}

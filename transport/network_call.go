package transport

import (
	"context"
	"fmt"
	"time"
)

// A call is the state of one [Node.Call] on a [Network].
//
// Each call sends the request in one direction and exactly one result in the other: the response, a
// refusal, or notice that the link broke. A fault can drop either message, in which case the call
// blocks until the caller abandons it.
type call struct {
	source    *node // the calling node
	to        Addr
	callerCtx context.Context

	// ctx is the handler's context. It is canceled when callerCtx is done, when either node closes,
	// or when the link breaks.
	ctx    context.Context
	cancel context.CancelCauseFunc

	outIndex, inIndex int // indexes in source.outgoing and the target's incoming, each guarded by that node's mutex
}

// run delivers req, runs the target's handler and returns the result.
func (c *call) run(req Frame) (Frame, error) {
	network := c.source.network
	if network.state.Load().faults != nil {
		arrived, err := c.deliver(c.source.addr, c.to, req)
		if err != nil {
			return Frame{}, err
		}
		if !arrived {
			return Frame{}, c.awaitLostRequest()
		}
		if c.ctx.Err() != nil { // the call was aborted while the request was in transit
			return c.respond(Frame{}, nil)
		}
	}

	target := network.state.Load().nodes[c.to]
	if target == nil || !target.addIncoming(c, 1) {
		return c.respond(Frame{}, c.wrapErr(ErrGone))
	}
	resp, err := c.handle(target, req)
	if err == ErrUnknownKind {
		resp = Frame{}
	} else if err != nil {
		resp, err = Frame{}, &RemoteError{Text: err.Error()}
	}
	return c.respond(resp, err)
}

// handle runs the target's handler. It unregisters the call in a defer, so that a handler that
// panics or calls runtime.Goexit does not block Close forever.
func (c *call) handle(target *node, req Frame) (Frame, error) {
	defer target.removeIncoming(c, 1)
	return target.handler(c.ctx, c.source.addr, req)
}

// respond delivers a result to the caller. It returns that result unless a fault drops it or the
// call has been aborted in the meantime.
func (c *call) respond(resp Frame, err error) (Frame, error) {
	if c.source.network.state.Load().faults != nil {
		arrived, abortErr := c.deliver(c.to, c.source.addr, resp)
		if abortErr != nil {
			return Frame{}, abortErr
		}
		if !arrived {
			return Frame{}, c.awaitCallerDone()
		}
	}
	if c.ctx.Err() != nil {
		if abortErr := c.callerErr(); abortErr != nil {
			return Frame{}, abortErr
		}
		return Frame{}, c.wrapErr(ErrBroken)
	}
	return resp, err
}

// awaitLostRequest blocks until a call whose request was dropped is aborted. It registers the call
// with the target, so that the caller still notices if the target closes.
func (c *call) awaitLostRequest() error {
	target := c.source.network.state.Load().nodes[c.to]
	entered := target != nil && target.addIncoming(c, 0)
	<-c.ctx.Done()
	if entered {
		target.removeIncoming(c, 0) // respond may register the call with the target again, in throttle
	}
	_, err := c.respond(Frame{}, nil)
	return err
}

// awaitCallerDone blocks until the caller's context is done or the calling node closes, and returns
// the corresponding error.
func (c *call) awaitCallerDone() error {
	select {
	case <-c.callerCtx.Done():
	case <-c.source.done:
	}
	return c.callerErr()
}

// callerErr returns an error if the calling node has closed or the caller's context is done.
func (c *call) callerErr() error {
	if c.source.isClosed() {
		return c.wrapErr(ErrClosed)
	}
	if err := c.callerCtx.Err(); err != nil {
		return fmt.Errorf("transport: call of %q: %w", c.to, err)
	}
	return nil
}

// wrapErr adds the addresses of both nodes to one of the package's sentinel errors.
func (c *call) wrapErr(sentinel error) error {
	return fmt.Errorf("%w: call of %q by %q", sentinel, c.to, c.source.addr)
}

// deliver simulates the transfer of a frame over a link, applying its pauses, losses, bandwidth
// limit and delay. It returns false if the frame was dropped, and an error if the caller abandoned
// the call in the meantime.
func (c *call) deliver(from, to Addr, f Frame) (bool, error) {
	network := c.source.network
	if err := c.awaitResume(from, to); err != nil {
		return false, err
	}
	state := network.state.Load()
	if state.faults.drops(from, to, f) {
		return false, nil
	}
	c.throttle(from, to, f)
	if err := c.callerErr(); err != nil {
		return false, err
	}
	if d := network.state.Load().faults.forLink(from, to).delay; d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		if err := awaitOrAbort(c, timer.C); err != nil {
			return false, err
		}
	}
	if err := c.awaitResume(from, to); err != nil {
		return false, err
	}
	return !network.state.Load().faults.forLink(from, to).cut, nil
}

// awaitResume blocks until neither address is paused, or the caller abandons the call.
func (c *call) awaitResume(from, to Addr) error {
	for {
		state := c.source.network.state.Load()
		if !state.faults.isPaused(from, to) {
			return nil
		}
		if err := awaitOrAbort(c, state.changed); err != nil {
			return err
		}
	}
}

// awaitOrAbort blocks until it receives from ready. It returns an error if the caller abandons the
// call first.
func awaitOrAbort[T any](c *call, ready <-chan T) error {
	select {
	case <-ready:
		return nil
	case <-c.callerCtx.Done():
	case <-c.source.done:
	}
	return c.callerErr()
}

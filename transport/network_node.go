package transport

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// A node implements [Node] for a [Network].
type node struct {
	network *Network
	addr    Addr
	handler Handler
	done    chan struct{} // closed when the node is closed or detached
	drained chan struct{} // closed after done, once all handlers have returned

	mu                 sync.Mutex // guards the fields below; never held while blocking
	closed             bool
	runningHandlers    int
	outgoing, incoming []*call // calls in flight; each call records its own index
}

// Close implements [Node].
func (m *node) Close() error {
	m.shutdown() // before remove clears the pause, or a paused node could still send
	m.network.remove(m)
	<-m.drained
	return nil
}

// shutdown aborts the calls in flight and rejects new ones. It is idempotent.
func (m *node) shutdown() {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return
	}
	m.closed = true
	out, in := slices.Clone(m.outgoing), slices.Clone(m.incoming)
	close(m.done)
	if m.runningHandlers == 0 {
		close(m.drained)
	}
	m.mu.Unlock()

	for _, c := range out {
		c.cancel(ErrBroken) // the cause that the remote handler sees
	}
	for _, c := range in {
		c.cancel(ErrClosed)
	}
}

func (m *node) isClosed() bool {
	select {
	case <-m.done:
		return true
	default:
		return false
	}
}

// callsInFlight returns a snapshot of the node's outgoing and incoming calls.
func (m *node) callsInFlight() []*call {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Concat(m.outgoing, m.incoming)
}

// addOutgoing registers a call made by m. It returns false if m is closed.
func (m *node) addOutgoing(c *call) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	c.outIndex = len(m.outgoing)
	m.outgoing = append(m.outgoing, c)
	return true
}

func (m *node) removeOutgoing(c *call) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.outgoing[len(m.outgoing)-1]
	m.outgoing[c.outIndex], last.outIndex = last, c.outIndex
	m.outgoing[len(m.outgoing)-1] = nil
	m.outgoing = m.outgoing[:len(m.outgoing)-1]
}

// addIncoming registers a call to m, so that closing m aborts the call. The handlers argument is 1
// if the call is about to run the handler, which Close must wait for, and 0 otherwise. It returns
// false if m is closed.
func (m *node) addIncoming(c *call, handlers int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return false
	}
	m.runningHandlers += handlers
	c.inIndex = len(m.incoming)
	m.incoming = append(m.incoming, c)
	return true
}

// removeIncoming undoes addIncoming, and must be given the same value of handlers.
func (m *node) removeIncoming(c *call, handlers int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.incoming[len(m.incoming)-1]
	m.incoming[c.inIndex], last.inIndex = last, c.inIndex
	m.incoming[len(m.incoming)-1] = nil
	m.incoming = m.incoming[:len(m.incoming)-1]
	if m.runningHandlers -= handlers; m.closed && m.runningHandlers == 0 && handlers > 0 {
		close(m.drained)
	}
}

// ReportsGone implements [GoneReporter].
func (m *node) ReportsGone() bool { return true }

// Direct implements [DirectNode].
func (m *node) Direct(to Addr) bool {
	state := m.network.state.Load()
	return state.faults == nil && state.nodes[to] != nil && !m.isClosed()
}

// Call implements [Node].
func (m *node) Call(ctx context.Context, to Addr, req Frame) (Frame, error) {
	if err := ctx.Err(); err != nil {
		return Frame{}, fmt.Errorf("transport: call of %q: %w", to, err)
	}
	c := &call{source: m, to: to, callerCtx: ctx}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	defer c.cancel(nil)
	if !m.addOutgoing(c) {
		return Frame{}, c.wrapErr(ErrClosed)
	}
	defer m.removeOutgoing(c)
	return c.run(req)
}

package tcp

import (
	"bufio"
	"net"
	"sync/atomic"
)

// A connection holds the state common to outgoing and incoming connections.
//
// At most one goroutine at a time has the reader role, and reads from the socket. On Linux the
// reader may release the role in order to run a handler or return to its caller, and the poller
// then watches the socket. If nothing arrives in the meantime, the same goroutine or the next
// caller acquires the role again. A small call therefore needs no handoff to another goroutine.
type connection struct {
	w         writer
	keepalive keepaliveReader
	r         reader

	// startReader starts a goroutine that takes over the reader role.
	startReader func()
	// These hooks are set by poller.add. If armPoller is nil, the connection is not polled and
	// always has a reader.
	armPoller, disarmPoller, unregister func()
	// noReader is true while no goroutine has the reader role.
	noReader atomic.Bool
	// releasedAtTick is the poller tick at which the reader role was last released.
	releasedAtTick atomic.Int64
	// holdCount is the number of upcoming attempts to release the reader role that will be denied.
	// Only the current reader accesses it.
	holdCount int
}

// holdAfterConcurrency is the number of messages for which a connection keeps a dedicated reader
// after it has had several calls in flight at once.
const holdAfterConcurrency = 256

// newConnection returns a connection over conn, which is either raw itself or a TLS connection on
// top of raw. If acceptor is true, the connection receives requests; otherwise it receives
// responses.
func newConnection(raw, conn net.Conn, cfg *Config, acceptor bool) *connection {
	limitUnsent(raw)
	c := &connection{w: writer{raw: raw, conn: conn, interleave: acceptor}, unregister: func() {}}
	c.w.idle.L = &c.w.mu
	c.keepalive = keepaliveReader{conn: conn, tick: cfg.Silence / 3, w: &c.w}
	c.r = reader{in: bufio.NewReaderSize(&c.keepalive, readBufferSize), maxMessage: cfg.MaxMessage, expectRequests: acceptor, partial: make(map[uint32]*inMessage)}
	return c
}

// releaseReader tries to give up the reader role. It returns false if the caller must keep reading,
// because the connection is not polled, or more data has already arrived or is likely to.
func (c *connection) releaseReader() bool {
	if c.armPoller == nil || c.r.in.Buffered() > 0 || len(c.r.partial) > 0 {
		return false
	}
	if c.holdCount > 0 {
		c.holdCount--
		return false
	}
	c.armPoller()
	return true
}

// acquireReader tries to take the reader role. It returns false if another goroutine has it.
func (c *connection) acquireReader() bool {
	if !c.noReader.CompareAndSwap(true, false) {
		return false
	}
	c.disarmPoller()
	return true
}

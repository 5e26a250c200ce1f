package tcp

import (
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A poller watches those of a node's connections that currently have no reader. It starts a reader
// goroutine when data arrives on one, or when one has been without a reader for too long.
//
// The poller has its own epoll instance. Arming and disarming a socket are cheap system calls,
// whereas waking another goroutine for every message would take as long as all the rest of a small
// call.
type poller struct {
	epollFD      int
	epoll        *os.File
	rawEpoll     syscall.RawConn
	tickInterval time.Duration
	tickCount    atomic.Int64

	mu         sync.Mutex // guards the fields below
	conns      map[int32]*connection
	lastConnID int32
}

// maxTicksWithoutReader is the number of poller ticks for which a connection may have no reader.
const maxTicksWithoutReader = 4

// newPoller returns a poller that leaves a connection without a reader for about maxIdle at most.
// It returns nil if it cannot set up an epoll instance.
func newPoller(maxIdle time.Duration) *poller {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil
	}
	_ = syscall.SetNonblock(fd, true) // SetReadDeadline works only on a non-blocking descriptor
	p := &poller{epollFD: fd, epoll: os.NewFile(uintptr(fd), "epoll"), tickInterval: maxIdle / maxTicksWithoutReader, conns: make(map[int32]*connection)}
	if p.rawEpoll, err = p.epoll.SyscallConn(); err != nil || p.epoll.SetReadDeadline(time.Time{}) != nil {
		p.epoll.Close()
		return nil
	}
	return p
}

// add registers c with the poller and installs its hooks. If registration fails, c is left
// unchanged and keeps a permanent reader.
func (p *poller) add(c *connection, tcpConn *net.TCPConn) {
	socket, err := tcpConn.SyscallConn()
	if err != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.lastConnID++; p.conns[p.lastConnID] != nil; p.lastConnID++ { // IDs wrap around; skip any still in use
	}
	id := p.lastConnID
	epollCtl := func(op int, events uint32) error {
		var ctlErr error
		err := socket.Control(func(fd uintptr) {
			ctlErr = syscall.EpollCtl(p.epollFD, op, int(fd), &syscall.EpollEvent{Events: events | syscall.EPOLLONESHOT, Fd: id})
		})
		if err != nil {
			return err
		}
		return ctlErr
	}
	if p.rawEpoll.Control(func(uintptr) { err = epollCtl(syscall.EPOLL_CTL_ADD, 0) }) != nil || err != nil {
		return
	}
	p.conns[id] = c
	// Arming and disarming fail only if the socket or the node is closed. If the socket is closed,
	// a later tick starts a reader, which detects that.
	c.armPoller = func() {
		c.readerReleasedAtTick.Store(p.tickCount.Load())
		c.noGoroutineReading.Store(true)
		_ = epollCtl(syscall.EPOLL_CTL_MOD, syscall.EPOLLIN|syscall.EPOLLRDHUP)
	}
	c.disarmPoller = func() { _ = epollCtl(syscall.EPOLL_CTL_MOD, 0) }
	c.unregisterFromPoller = func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.conns, id)
	}
}

// run polls until close is called.
func (p *poller) run() {
	var events [64]syscall.EpollEvent
	next := time.Now()
	for {
		if now := time.Now(); !now.Before(next) {
			next = now.Add(p.tickInterval)
			p.startOverdueReaders()
		}
		if p.epoll.SetReadDeadline(next) != nil {
			return
		}
		n := 0
		_ = p.rawEpoll.Read(func(fd uintptr) bool { // an error means that the tick is over or the poller is closed
			n, _ = syscall.EpollWait(int(fd), events[:], 0)
			return n > 0
		})
		for _, e := range events[:max(n, 0)] {
			p.mu.Lock()
			c := p.conns[e.Fd]
			p.mu.Unlock()
			if c != nil && c.noGoroutineReading.CompareAndSwap(true, false) {
				if c.keepalive.callsInFlight.Load() > 0 { // a call is still in flight, so expect concurrent calls
					c.readerReleasesToSkip = dedicatedReaderMessageCount
				}
				c.startReader()
			}
		}
	}
}

// startOverdueReaders starts a reader for each connection that has been without one for too long.
func (p *poller) startOverdueReaders() {
	now := p.tickCount.Add(1)
	var overdue []*connection
	p.mu.Lock()
	for _, c := range p.conns {
		if c.noGoroutineReading.Load() && now-c.readerReleasedAtTick.Load() > maxTicksWithoutReader {
			overdue = append(overdue, c)
		}
	}
	p.mu.Unlock()
	for _, c := range overdue {
		if c.tryAcquireReaderRole() {
			_ = c.keepalive.onTickWithoutData() // the connection has been silent for one keepalive tick
			c.startReader()
		}
	}
}

func (p *poller) close() { p.epoll.Close() }

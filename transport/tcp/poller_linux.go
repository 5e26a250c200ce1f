package tcp

import (
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A lookout watches the sockets of a node that no goroutine reads at the moment. If bytes arrive at one,
// or no goroutine has read it for some time, the lookout has another goroutine go on.
//
// It has an epoll instance of its own. Beginning and ending a watch are short system calls. Waking up
// another goroutine for each message would take as long as all the rest of a small call.
type lookout struct {
	fd    int
	epoll *os.File
	wait  syscall.RawConn
	tick  time.Duration
	ticks atomic.Int64

	mu    sync.Mutex // guards all below
	links map[int32]*link
	last  int32
}

// ticksUnread is how many ticks a link may be left unread.
const ticksUnread = 4

// newLookout returns a lookout for links that may be left unread for so long. It returns nil if the
// system has no place for one.
func newLookout(unread time.Duration) *lookout {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil
	}
	_ = syscall.SetNonblock(fd, true) // otherwise SetReadDeadline fails
	k := &lookout{fd: fd, epoll: os.NewFile(uintptr(fd), "epoll"), tick: unread / ticksUnread, links: make(map[int32]*link)}
	if k.wait, err = k.epoll.SyscallConn(); err != nil || k.epoll.SetReadDeadline(time.Time{}) != nil {
		k.epoll.Close()
		return nil
	}
	return k
}

// add allows that l is left unread. If the system refuses, nothing changes.
func (k *lookout) add(l *link, c *net.TCPConn) {
	socket, err := c.SyscallConn()
	if err != nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for k.last++; k.links[k.last] != nil; k.last++ { // after 4 billion links the numbers begin again
	}
	number := k.last
	change := func(op int, events uint32) error {
		var failed error
		err := socket.Control(func(fd uintptr) {
			failed = syscall.EpollCtl(k.fd, op, int(fd), &syscall.EpollEvent{Events: events | syscall.EPOLLONESHOT, Fd: number})
		})
		if err != nil {
			return err
		}
		return failed
	}
	if k.wait.Control(func(uintptr) { err = change(syscall.EPOLL_CTL_ADD, 0) }) != nil || err != nil {
		return
	}
	k.links[number] = l
	// The next two fail only if the socket or the node is closed. A later tick has another goroutine find
	// out that the socket is.
	l.watch = func() {
		l.since.Store(k.ticks.Load())
		l.unread.Store(true)
		_ = change(syscall.EPOLL_CTL_MOD, syscall.EPOLLIN|syscall.EPOLLRDHUP)
	}
	l.ignore = func() { _ = change(syscall.EPOLL_CTL_MOD, 0) }
	l.remove = func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.links, number)
	}
}

// run looks out until close is called.
func (k *lookout) run() {
	var events [64]syscall.EpollEvent
	next := time.Now()
	for {
		if now := time.Now(); !now.Before(next) {
			next = now.Add(k.tick)
			k.endTick()
		}
		if k.epoll.SetReadDeadline(next) != nil {
			return
		}
		n := 0
		_ = k.wait.Read(func(fd uintptr) bool { // an error means that the tick ends, or that k is closed
			n, _ = syscall.EpollWait(int(fd), events[:], 0)
			return n > 0
		})
		for _, e := range events[:max(n, 0)] {
			k.mu.Lock()
			l := k.links[e.Fd]
			k.mu.Unlock()
			if l != nil && l.unread.CompareAndSwap(true, false) {
				if l.p.open.Load() > 0 { // not if its call has just been answered
					l.shared = sharedFor
				}
				l.resume()
			}
		}
	}
}

// endTick has links read that were left unread for too long.
func (k *lookout) endTick() {
	now := k.ticks.Add(1)
	var late []*link
	k.mu.Lock()
	for _, l := range k.links {
		if l.unread.Load() && now-l.since.Load() > ticksUnread {
			late = append(late, l)
		}
	}
	k.mu.Unlock()
	for _, l := range late {
		if l.claim() {
			_ = l.p.miss() // it has been silent for a tick of the pulse
			l.resume()
		}
	}
}

func (k *lookout) close() { k.epoll.Close() }

package tcp

import (
	"bufio"
	"net"
	"sync/atomic"
)

// A link is what both ends of a connection have.
//
// One goroutine at a time reads from it. On Linux that goroutine may leave the link, to run a handler
// or to return to its caller. Meanwhile a lookout watches the link. If nothing arrives, the same
// goroutine, or that of the next call, goes on reading. So a small call wakes up no further goroutine.
type link struct {
	w writer
	p pulse
	r reader

	resume                func() // reads on a goroutine of its own
	watch, ignore, remove func() // of the lookout; nil: a goroutine always reads
	unread                atomic.Bool
	since                 atomic.Int64 // tick of the lookout at which the link was left
	shared                int          // messages until the link may be left again; belongs to the goroutine that reads
}

// sharedFor is how many messages are read without leaving the link, once several calls were under way
// at the same time.
const sharedFor = 256

// newLink returns the link over conn, which is raw or TLS over it. If acceptor is true, the peer sends
// requests.
func newLink(raw, conn net.Conn, cfg *Config, acceptor bool) *link {
	limitUnsent(raw)
	l := &link{w: writer{raw: raw, conn: conn, inTurn: acceptor}, remove: func() {}}
	l.w.stopped.L = &l.w.mu
	l.p = pulse{conn: conn, tick: cfg.Silence / 3, w: &l.w}
	l.r = reader{in: bufio.NewReaderSize(&l.p, readBuffer), max: cfg.MaxMessage, requests: acceptor, partial: make(map[uint32]*inbound)}
	return l
}

// leave lets the goroutine that reads do something else. It returns false if that goroutine must go on,
// because more has arrived already or probably will.
func (l *link) leave() bool {
	if l.watch == nil || l.r.in.Buffered() > 0 || len(l.r.partial) > 0 {
		return false
	}
	if l.shared > 0 {
		l.shared--
		return false
	}
	l.watch()
	return true
}

// claim makes the caller the goroutine that reads. It returns false if there is one.
func (l *link) claim() bool {
	if !l.unread.CompareAndSwap(true, false) {
		return false
	}
	l.ignore()
	return true
}

package tcp

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// idlePing is how long an idle connection may be silent before it is tested.
const idlePing = 10 * time.Second

var errSilent = errors.New("the peer is silent")

// A pulse reads from a connection for as long as its peer shows signs of life. Every byte is one.
//
// The peer judges this node in the same way. So this node shows life too while a long message arrives,
// because a ping of the peer would wait behind that message.
//
// It counts ticks of its own, and does not compare times. So a process that was suspended reads
// what has arrived meanwhile before it judges its peer.
type pulse struct {
	conn   net.Conn
	tick   time.Duration // a third of the time that the peer may be silent
	w      *writer
	open   atomic.Int32 // calls under way, and requests that arrive
	quiet  int          // ticks since the last byte
	pinged int          // ticks since the ping, which counts as one
	shown  time.Time    // when this node last showed life

	interrupted atomic.Bool // Read returns errInterrupted
}

// errInterrupted says that the goroutine that reads must do something else. No byte is lost.
var errInterrupted = errors.New("interrupted")

func (p *pulse) Read(b []byte) (int, error) {
	for {
		now := time.Now()
		if now.Sub(p.shown) >= p.tick && p.quiet == 0 && p.open.Load() > 0 {
			p.shown = now
			p.w.beat(typePong)
		}
		if err := p.conn.SetReadDeadline(now.Add(p.tick)); err != nil {
			return 0, err
		}
		if p.interrupted.Load() { // before the deadline was set
			return 0, errInterrupted
		}
		n, err := p.conn.Read(b)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			p.quiet, p.pinged = 0, 0
			p.w.unheard.Store(0)
			return n, err
		}
		if p.interrupted.Load() {
			return 0, errInterrupted
		}
		if err := p.miss(); err != nil {
			return 0, err
		}
	}
}

// interrupt ends Read soon. To go on, the caller sets p.interrupted to false.
func (p *pulse) interrupt() {
	p.interrupted.Store(true)
	_ = p.conn.SetReadDeadline(time.Unix(1, 0)) // if it fails, the connection is closed
}

// miss notes a tick without a byte. It returns an error if the peer has been silent for too long.
func (p *pulse) miss() error {
	p.quiet++
	switch {
	case p.pinged > 0:
		if p.pinged++; p.pinged == 3 {
			return errSilent
		}
	case p.open.Load() > 0 || p.w.active() || time.Duration(p.quiet)*p.tick >= idlePing:
		p.pinged = 1
		p.w.beat(typePing)
	}
	return nil
}

package tcp

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// idlePingInterval is how long a connection without calls may be silent before it is pinged.
const idlePingInterval = 10 * time.Second

var errPeerUnresponsive = errors.New("the peer is silent")

// A keepaliveReader reads from a connection, and fails with errPeerUnresponsive if the peer stops
// responding. Any received byte counts as a sign of life.
//
// The peer applies the same rule to this node. While a long message is arriving, the peer's pings
// are stuck behind it, so the reader also sends unsolicited pongs.
//
// It counts read timeouts (ticks) instead of comparing timestamps, so that a process that was
// suspended reads the data that arrived in the meantime before it declares the peer dead.
type keepaliveReader struct {
	conn               net.Conn
	tickInterval       time.Duration // a third of Config.Silence
	writer             *messageWriter
	callsInFlight      atomic.Int32 // calls in flight, including requests that are still arriving
	ticksSinceLastRead int          // ticks since the last byte was received
	ticksSincePing     int          // set to 1 when a ping is sent and incremented on each tick; 0 if none is outstanding
	lastPong           time.Time    // when the last unsolicited pong was sent

	interrupted atomic.Bool // makes Read return errReadInterrupted
}

// errReadInterrupted means that a read was stopped by interrupt. No data is lost.
var errReadInterrupted = errors.New("interrupted")

func (k *keepaliveReader) Read(b []byte) (int, error) {
	for {
		now := time.Now()
		if now.Sub(k.lastPong) >= k.tickInterval && k.ticksSinceLastRead == 0 && k.callsInFlight.Load() > 0 {
			k.lastPong = now
			k.writer.sendKeepalive(fragmentPong)
		}
		if err := k.conn.SetReadDeadline(now.Add(k.tickInterval)); err != nil {
			return 0, err
		}
		if k.interrupted.Load() { // SetReadDeadline may have overwritten the deadline set by interrupt
			return 0, errReadInterrupted
		}
		n, err := k.conn.Read(b)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			k.ticksSinceLastRead, k.ticksSincePing = 0, 0
			k.writer.bytesWrittenSinceLastRead.Store(0)
			return n, err
		}
		if k.interrupted.Load() {
			return 0, errReadInterrupted
		}
		if err := k.onTickWithoutData(); err != nil {
			return 0, err
		}
	}
}

// interrupt makes a current or future Read return errReadInterrupted. To resume reading, set
// k.interrupted to false.
func (k *keepaliveReader) interrupt() {
	k.interrupted.Store(true)
	_ = k.conn.SetReadDeadline(time.Unix(1, 0)) // fails only if the connection is closed, which also ends Read
}

// onTickWithoutData records a tick in which nothing was received, and sends a ping if one is due. It
// returns errPeerUnresponsive if nothing has arrived for two ticks after the ping.
func (k *keepaliveReader) onTickWithoutData() error {
	k.ticksSinceLastRead++
	switch {
	case k.ticksSincePing > 0:
		if k.ticksSincePing++; k.ticksSincePing == 3 {
			return errPeerUnresponsive
		}
	case k.callsInFlight.Load() > 0 || k.writer.isWriting() || time.Duration(k.ticksSinceLastRead)*k.tickInterval >= idlePingInterval:
		k.ticksSincePing = 1
		k.writer.sendKeepalive(fragmentPing)
	}
	return nil
}

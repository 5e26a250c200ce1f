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

var errSilent = errors.New("the peer is silent")

// A keepaliveReader reads from a connection, and fails with errSilent if the peer stops responding.
// Any received byte counts as a sign of life.
//
// The peer applies the same rule to this node. While a long message is arriving, the peer's pings
// are stuck behind it, so the reader also sends unsolicited pongs.
//
// It counts read timeouts (ticks) instead of comparing timestamps, so that a process that was
// suspended reads the data that arrived in the meantime before it declares the peer dead.
type keepaliveReader struct {
	conn        net.Conn
	tick        time.Duration // a third of Config.Silence
	w           *writer
	inFlight    atomic.Int32 // calls in flight, including requests that are still arriving
	silentTicks int          // ticks since the last byte was received
	pingTicks   int          // set to 1 when a ping is sent and incremented on each tick; 0 if none is outstanding
	lastPong    time.Time    // when the last unsolicited pong was sent

	interrupted atomic.Bool // makes Read return errInterrupted
}

// errInterrupted means that a read was stopped by interrupt. No data is lost.
var errInterrupted = errors.New("interrupted")

func (k *keepaliveReader) Read(b []byte) (int, error) {
	for {
		now := time.Now()
		if now.Sub(k.lastPong) >= k.tick && k.silentTicks == 0 && k.inFlight.Load() > 0 {
			k.lastPong = now
			k.w.sendKeepalive(typePong)
		}
		if err := k.conn.SetReadDeadline(now.Add(k.tick)); err != nil {
			return 0, err
		}
		if k.interrupted.Load() { // SetReadDeadline may have overwritten the deadline set by interrupt
			return 0, errInterrupted
		}
		n, err := k.conn.Read(b)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			k.silentTicks, k.pingTicks = 0, 0
			k.w.bytesSinceRead.Store(0)
			return n, err
		}
		if k.interrupted.Load() {
			return 0, errInterrupted
		}
		if err := k.onSilentTick(); err != nil {
			return 0, err
		}
	}
}

// interrupt makes a current or future Read return errInterrupted. To resume reading, set
// k.interrupted to false.
func (k *keepaliveReader) interrupt() {
	k.interrupted.Store(true)
	_ = k.conn.SetReadDeadline(time.Unix(1, 0)) // fails only if the connection is closed, which also ends Read
}

// onSilentTick records a tick in which nothing was received, and sends a ping if one is due. It
// returns errSilent if nothing has arrived for two ticks after the ping.
func (k *keepaliveReader) onSilentTick() error {
	k.silentTicks++
	switch {
	case k.pingTicks > 0:
		if k.pingTicks++; k.pingTicks == 3 {
			return errSilent
		}
	case k.inFlight.Load() > 0 || k.w.isWriting() || time.Duration(k.silentTicks)*k.tick >= idlePingInterval:
		k.pingTicks = 1
		k.w.sendKeepalive(typePing)
	}
	return nil
}

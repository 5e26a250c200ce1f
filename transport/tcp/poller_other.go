//go:build !linux

package tcp

import (
	"net"
	"time"
)

// A poller is implemented only on Linux. On other systems every connection has a permanent reader
// goroutine.
type poller struct{}

func newPoller(time.Duration) *poller           { return nil }
func (p *poller) add(*connection, *net.TCPConn) {}
func (p *poller) run()                          {}
func (p *poller) close()                        {}

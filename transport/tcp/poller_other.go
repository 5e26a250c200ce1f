//go:build !linux

package tcp

import (
	"net"
	"time"
)

// A lookout exists on Linux only. On other systems each connection always has a goroutine that reads.
type lookout struct{}

func newLookout(time.Duration) *lookout    { return nil }
func (k *lookout) add(*link, *net.TCPConn) {}
func (k *lookout) run()                    {}
func (k *lookout) close()                  {}

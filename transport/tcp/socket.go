//go:build linux || darwin

package tcp

import (
	"net"
	"syscall"
)

// maxUnsentSocketBytes is the maximum number of unsent bytes in a socket's send buffer. It keeps a
// ping or a small message from queuing behind megabytes of bulk data.
const maxUnsentSocketBytes = 128 << 10

// limitUnsent sets TCP_NOTSENT_LOWAT, so that writes block while more than maxUnsentSocketBytes
// bytes are unsent.
func limitUnsent(c net.Conn) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return // the first read will report the problem
	}
	_ = raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, notSentLowat, maxUnsentSocketBytes) // best effort: a failure only increases latency
	})
}

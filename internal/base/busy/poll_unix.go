//go:build unix

package busy

import (
	"os"
	"runtime"
	"sync"
	"syscall"
)

// pollPipe is opened by the first pause, and stays open. Only one goroutine uses it at a time.
var pollPipe = sync.OnceValue(func() (p struct{ r, w *os.File }) {
	p.r, p.w, _ = os.Pipe() // without one, awaitNetworkPoll only yields
	return p
})

// awaitNetworkPoll returns once the scheduler has polled the network, and has run the goroutines that
// this has woken. It waits for a pipe to become readable, which the scheduler learns in the same way.
func awaitNetworkPoll() {
	defer runtime.Gosched()
	pipe := pollPipe()
	conn, err := pipe.r.SyscallConn()
	if err != nil {
		return
	}
	var token [1]byte
	written := false
	_ = conn.Read(func(fd uintptr) (done bool) {
		if written {
			_, err := syscall.Read(int(fd), token[:])
			return err != syscall.EAGAIN
		}
		written = true
		_, err := pipe.w.Write(token[:]) // here, because Read discards earlier notifications
		return err != nil
	})
}

//go:build unix

package busy

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// A token that stayed in the pipe would fill it in the end, and then block all workers.
func TestAwaitNetworkPollLeavesThePipeEmpty(t *testing.T) {
	for range 100 {
		awaitNetworkPoll()
	}
	conn, err := pollPipe().r.SyscallConn()
	require.NoError(t, err)
	require.NoError(t, conn.Control(func(fd uintptr) {
		_, err = syscall.Read(int(fd), make([]byte, 1))
	}))
	require.ErrorIs(t, err, syscall.EAGAIN)
}

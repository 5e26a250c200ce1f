package tcp

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSocketOptionLimitsUnsentBytes(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	c, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	defer c.Close()
	limitUnsent(c)
	raw, err := c.(*net.TCPConn).SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) {
		limit, err := syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, notSentLowat)
		require.NoError(t, err)
		require.Equal(t, maxUnsentSocketBytes, limit)
	}))
}

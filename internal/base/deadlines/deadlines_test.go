package deadlines

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

type tunnel struct{ net.Conn }

func (tunnel) SetDeadline(time.Time) error { return errors.ErrUnsupported }

func withTunnel(t *testing.T, test func(conn, peer net.Conn)) {
	synctest.Test(t, func(*testing.T) {
		own, peer := net.Pipe()
		defer peer.Close()
		conn := Ensure(tunnel{own})
		defer conn.Close()
		test(conn, peer)
	})
}

func TestEnsureKeepsAConnectionWithDeadlines(t *testing.T) {
	conn, _ := net.Pipe()
	require.Same(t, conn, Ensure(conn))
}

func TestExpiredReadLosesNoData(t *testing.T) {
	withTunnel(t, func(conn, peer net.Conn) {
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(time.Second)))
		_, err := conn.Read(make([]byte, 1))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		require.NoError(t, conn.SetReadDeadline(time.Time{}))
		_, err = peer.Write([]byte("late"))
		require.NoError(t, err)
		require.NoError(t, peer.Close())
		got, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.Equal(t, "late", string(got))
	})
}

func TestCloseDeliversTheLastWriteUnlessTheTunnelHangs(t *testing.T) {
	for delay, want := range map[time.Duration]string{flushTimeout - 1: "bye", flushTimeout + 1: ""} {
		withTunnel(t, func(conn, peer net.Conn) {
			_, err := conn.Write([]byte("bye"))
			require.NoError(t, err)
			require.NoError(t, conn.Close())
			time.Sleep(delay)
			got, err := io.ReadAll(peer)
			require.NoError(t, err)
			require.Equal(t, want, string(got))
		})
	}
}

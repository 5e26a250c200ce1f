package tcp

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// A tunnelConn refuses deadlines, like a connection of golang.org/x/crypto/ssh.
type tunnelConn struct{ net.Conn }

func (tunnelConn) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (tunnelConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (tunnelConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }

type tunnelListener struct{ net.Listener }

func (l tunnelListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return tunnelConn{conn}, err
}

func callOnce(t *testing.T, cfg Config, addr string, data []byte) (transport.Frame, error) {
	caller, err := New(cfg)
	require.NoError(t, err)
	client, err := caller.Join("", nil)
	require.NoError(t, err)
	defer client.Close()
	return client.Call(t.Context(), transport.Addr(addr), transport.Frame{Kind: 1, Data: [][]byte{data}})
}

func TestCallPassesATunnelWithoutDeadlines(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server, err := New(Config{Listener: tunnelListener{ln}})
	require.NoError(t, err)
	node, err := server.Join(transport.Addr(ln.Addr().String()), echo)
	require.NoError(t, err)
	defer node.Close()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return tunnelConn{conn}, err
	}
	data := make([]byte, 1<<20)
	resp, err := callOnce(t, Config{Dial: dial}, ln.Addr().String(), data)
	require.NoError(t, err)
	require.Equal(t, [][]byte{data}, resp.Data)
}

func TestDialNamesAKafkaPortIfThePeerHangsUp(t *testing.T) {
	dial := func(context.Context, string) (net.Conn, error) {
		conn, kafka := net.Pipe()
		go func() {
			_, _ = kafka.Read(make([]byte, maxPrefaceSize))
			_ = kafka.Close()
		}()
		return conn, nil
	}
	_, err := callOnce(t, Config{Dial: dial}, "127.0.0.1:9092", nil)
	require.ErrorContains(t, err, "if this is a port for Kafka's clients")
}

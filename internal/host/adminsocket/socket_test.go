//go:build unix

package adminsocket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/transport"
)

func open(t *testing.T, cfg samsa.Config) *samsa.Broker {
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	b, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { b.Close() })
	return b
}

func TestSocketReplacesAStaleOneAndIsPrivate(t *testing.T) {
	for _, name := range []string{"data", strings.Repeat("long", 50)} {
		dir := filepath.Join(t.TempDir(), name)
		path := socketPath(dir)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		stale, err := withShortPath(path, func(p string) (net.Listener, error) { return net.Listen("unix", p) })
		require.NoError(t, err)
		stale.(*net.UnixListener).SetUnlinkOnClose(false)
		stale.Close()
		_, err = Dial(t.Context(), dir)
		require.ErrorIs(t, err, ErrUnreachable)

		b := open(t, samsa.Config{Dir: dir, DiskLimit: 1 << 30})
		require.NoError(t, Listen(b))
		require.NoError(t, Listen(b))
		info, err := os.Stat(filepath.Dir(path))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o700), info.Mode().Perm())
		client, err := Dial(t.Context(), dir)
		require.NoError(t, err)
		defer client.Close()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "before"}))

		require.NoError(t, b.Close())
		require.NoDirExists(t, filepath.Dir(path))
		require.NoError(t, Listen(open(t, samsa.Config{Dir: dir})))
		require.ErrorIs(t, Listen(b), samsa.ErrClosed)
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "after"}))
	}
}

func TestBrokerLeavesTheSocketOfItsSuccessor(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	moved := open(t, samsa.Config{Dir: dir})
	require.NoError(t, Listen(moved))
	require.NoError(t, os.Rename(socketPath(dir), socketPath(dir)+".moved"))
	require.NoError(t, os.WriteFile(socketPath(dir), nil, 0o600))
	require.NoError(t, moved.Close())
	require.FileExists(t, socketPath(dir))
}

func TestSymlinkAliasShortensAPath(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 50))
	require.NoError(t, os.Mkdir(dir, 0o700))
	alias, release, err := symlinkAlias(dir)
	require.NoError(t, err)
	l, err := net.Listen("unix", filepath.Join(alias, socketName))
	require.NoError(t, err)
	defer l.Close()
	release()
	require.FileExists(t, filepath.Join(dir, socketName))
	require.NoDirExists(t, filepath.Dir(alias))
}

func TestOfferWarnsOnlyIfASocketWasPossible(t *testing.T) {
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		Offer(open(t, samsa.Config{Dir: dir, Logger: logger}))
		require.NoFileExists(t, socketPath(dir))
		inMemory := open(t, samsa.Config{Logger: logger})
		Offer(inMemory)
		require.ErrorIs(t, Listen(inMemory), samsa.ErrUnsupported)
	})
	require.NotContains(t, log.String(), "admin socket")
	closed := open(t, samsa.Config{Dir: t.TempDir(), Logger: logger})
	require.NoError(t, closed.Close())
	Offer(closed)
	require.Contains(t, log.String(), `WARN msg="admin socket unavailable`)
}

// A handlerNode calls a handler like package tcp, which does not deliver Frame.Bulk.
type handlerNode struct {
	transport.Node
	handler transport.Handler
}

func (n handlerNode) Call(ctx context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
	f.Bulk = false
	return n.handler(ctx, "", f)
}

type echoRelay struct{ err error }

func (echoRelay) RelayAs(context.Context, transport.Peer, samsa.BrokerID, transport.Frame) (transport.Frame, error) {
	return transport.Frame{}, transport.ErrRefused
}

func (echoRelay) Attach(func() (io.Closer, error)) error { return nil }

func (r echoRelay) Relay(_ context.Context, to samsa.BrokerID, f transport.Frame) (transport.Frame, error) {
	return transport.Frame{Head: fmt.Appendf(nil, "%d %v %s", to, f.Bulk, f.Head)}, r.err
}

func nodeOf(r cluster.Relay) relayedNode { return relayedNode{handlerNode{handler: relayHandler(r)}} }

func TestRelayKeepsTheKindOfAnError(t *testing.T) {
	for _, cause := range append([]error{errors.New("other")}, relayedErrors...) {
		_, err := nodeOf(echoRelay{cause}).CallBroker(t.Context(), 2, transport.Frame{})
		require.EqualError(t, err, cause.Error())
		for _, kind := range relayedErrors {
			require.Equal(t, errors.Is(cause, kind), errors.Is(err, kind))
		}
	}
}

func TestRelayRefusesBrokerMessagesAndUnknownBrokers(t *testing.T) {
	node := nodeOf(unexported.Client(open(t, samsa.Config{}).Client()).Relay)
	_, err := node.CallBroker(t.Context(), 0, transport.Frame{Kind: protocol.MarkTransaction.Kind})
	require.ErrorContains(t, err, "are for brokers")
	_, err = node.CallBroker(t.Context(), 9, transport.Frame{Kind: protocol.Metadata.Kind})
	require.ErrorContains(t, err, "broker 9 is not known")
}

func FuzzRelay(f *testing.F) {
	f.Add(int32(3), true, []byte("head"))
	f.Add(int32(0), false, []byte{})
	f.Fuzz(func(t *testing.T, to int32, bulk bool, head []byte) {
		req := transport.Frame{Head: head, Bulk: bulk}
		resp, err := nodeOf(echoRelay{}).CallBroker(t.Context(), samsa.BrokerID(to), req)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("%d %v %s", to, bulk, head), string(resp.Head))

		// Neither side panics on a head without its prefix.
		relayHandler(echoRelay{})(t.Context(), "", req)
		respond := func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) { return req, nil }
		relayedNode{handlerNode{handler: respond}}.Call(t.Context(), "", req)
	})
}

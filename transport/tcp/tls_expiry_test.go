package tcp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

func TestIncomingConnExpiresWithPeerCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const validity = 10 * time.Second
		ca, m := newTestCA(t), new(memNetwork)
		var own atomic.Pointer[tls.Certificate]
		own.Store(new(ca.issue("billing", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(validity) })))
		joinNode(t, m.newTCP(t, mutualTLSConfig(ca, ca.issue("b"))), "b:1", func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			select {
			case <-time.After(time.Duration(req.Kind) * time.Second):
			case <-ctx.Done():
			}
			return req, nil
		})
		n := joinNode(t, m.newTCP(t, Config{TLS: func() (*tls.Config, error) { return mutualTLSConfig(ca, *own.Load()).TLS() }}), "", nil)
		start := func(seconds transport.Kind) <-chan error {
			done := make(chan error, 1)
			go func() {
				_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: seconds})
				done <- err
			}()
			return done
		}
		short, long := start(20), start(200)
		require.NoError(t, <-start(1))
		old, err := n.(*node).getOrDialConn(t.Context(), connKey{addr: "b:1"})
		require.NoError(t, err)

		time.Sleep(validity)
		require.ErrorIs(t, <-start(1), transport.ErrRefused)
		old.mu.Lock()
		old.rejectsNewCalls = false // simulate a peer that ignores the goaway
		old.mu.Unlock()
		_, err = old.call(t.Context(), nil, transport.Frame{Kind: 1})
		require.ErrorIs(t, err, transport.ErrRefused)

		own.Store(new(ca.issue("billing")))
		require.NoError(t, <-start(1), "the renewed certificate works")
		require.NoError(t, <-short, "an accepted call finishes")
		require.ErrorIs(t, <-long, transport.ErrBroken, "but only within the grace period")
	})
}

func TestCertificateExpiryConsidersWholeChains(t *testing.T) {
	until := func(s int64) *x509.Certificate { return &x509.Certificate{NotAfter: time.Unix(s, 0)} }
	require.Equal(t, time.Unix(5, 0), chainsValidUntil([][]*x509.Certificate{{until(9), until(3)}, {until(9), until(5), until(7)}}))
}

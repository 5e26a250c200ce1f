package tcp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/transporttest"
)

func TestTCPPassesConformanceSuiteWithTLS(t *testing.T) {
	sample.Heavy(t)
	ca := newTestCA(t)
	cfg := mutualTLSConfig(ca, ca.issue("127.0.0.1"))
	transporttest.Run(t, func(t *testing.T) transport.Transport { return loopbackTransport{mustNew(t, cfg)} })
}

// mutualTLSConfig returns a Config that trusts one CA and presents the given certificates.
func mutualTLSConfig(trusted *testCA, own ...tls.Certificate) Config {
	cfg := &tls.Config{Certificates: own, RootCAs: trusted.pool()}
	return Config{TLS: func() (*tls.Config, error) { return cfg, nil }}
}

// skipOwnCertificateCheck wraps a Config.TLS function so that [tlsIdentity.verifyOwnCertificate]
// cannot see the certificate. This lets a test start a node with an invalid certificate.
func skipOwnCertificateCheck(config func() (*tls.Config, error)) func() (*tls.Config, error) {
	if config == nil {
		return nil
	}
	return func() (*tls.Config, error) {
		cfg, err := config()
		cfg = cfg.Clone()
		cfg.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &cfg.Certificates[0], nil }
		return cfg, err
	}
}

func mustNew(t testing.TB, cfg Config) *TCP {
	t.Helper()
	tr, err := New(cfg)
	require.NoError(t, err)
	return tr
}

// joinLoopback creates a node that is closed when the test ends, and returns it with its address.
// The node listens on a free loopback port, unless handler is nil.
func joinLoopback(t testing.TB, cfg Config, handler transport.Handler) (transport.Node, transport.Addr) {
	t.Helper()
	var addr transport.Addr
	if handler != nil {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		cfg.Listener, addr = ln, transport.Addr(ln.Addr().String())
	}
	node, err := mustNew(t, cfg).Join(addr, handler)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Close()) })
	return node, addr
}

func tryCall(t *testing.T, from transport.Node, to transport.Addr) error {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	_, err := from.Call(ctx, to, transport.Frame{Kind: 1})
	return err
}

func TestNodesRejectInvalidCertificates(t *testing.T) {
	ca, other := newTestCA(t), newTestCA(t)
	const brokers = "brokers.test"
	expired := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	valid := mutualTLSConfig(ca, ca.issue(brokers))
	for name, tt := range map[string]struct {
		caller, broker Config
		client         bool   // the caller is a client-only node
		want           string // substring of the expected error; empty if the call must succeed
	}{
		"a broker": {caller: valid, broker: valid},
		"a client": {caller: mutualTLSConfig(ca, ca.issue("billing")), broker: valid, client: true},

		"a client's certificate, used by a broker": {caller: mutualTLSConfig(ca, ca.issue("billing")), broker: valid, want: "not brokers.test"},
		"no certificate":                  {caller: mutualTLSConfig(ca), broker: valid, client: true, want: "certificate required"},
		"another authority's client":      {caller: mutualTLSConfig(ca, other.issue("billing")), broker: valid, client: true, want: "unknown certificate authority"},
		"an expired client":               {caller: mutualTLSConfig(ca, ca.issue("billing", expired)), broker: valid, client: true, want: "expired certificate"},
		"no TLS":                          {caller: Config{}, broker: valid, client: true, want: "no answer of a Samsa node"},
		"TLS to a plaintext broker":       {caller: valid, broker: Config{}, want: "TLS"},
		"a broker of another authority":   {caller: valid, broker: mutualTLSConfig(ca, other.issue(brokers)), want: "unknown authority"},
		"a client impersonating a broker": {caller: valid, broker: mutualTLSConfig(ca, ca.issue("billing")), want: "not brokers.test"},
		"an expired broker":               {caller: valid, broker: mutualTLSConfig(ca, ca.issue(brokers, expired)), want: "expired"},
	} {
		t.Run(name, func(t *testing.T) {
			tt.caller.BrokerName, tt.broker.BrokerName = brokers, brokers
			tt.caller.TLS, tt.broker.TLS = skipOwnCertificateCheck(tt.caller.TLS), skipOwnCertificateCheck(tt.broker.TLS)
			var peers []transport.Peer
			_, to := joinLoopback(t, tt.broker, func(ctx context.Context, from transport.Addr, _ transport.Frame) (transport.Frame, error) {
				p, _ := transport.PeerOf(ctx)
				require.Equal(t, from, p.Addr)
				peers = append(peers, p)
				return transport.Frame{}, nil
			})
			var handler transport.Handler
			if !tt.client {
				handler = func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
					return transport.Frame{}, nil
				}
			}
			caller, from := joinLoopback(t, tt.caller, handler)
			err := tryCall(t, caller, to)
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				require.ErrorIs(t, err, transport.ErrRefused)
				require.NotErrorIs(t, err, transport.ErrGone, "a refusal must not fence a broker")
				require.Empty(t, peers)
				return
			}
			require.NoError(t, err)
			cfg, err := tt.caller.TLS()
			require.NoError(t, err)
			require.Len(t, peers, 1)
			require.Contains(t, peers[0].Remote, "127.0.0.1:")
			peers[0].Remote = ""
			own := cfg.Certificates[0]
			require.Equal(t, transport.Peer{Addr: from, Name: own.Leaf.DNSNames[0], Certificates: own.Certificate}, peers[0])
		})
	}
}

// Join must detect that other nodes would reject the node's certificate. Otherwise a broker would
// start but never become ready.
func TestJoinRejectsInvalidOwnCertificate(t *testing.T) {
	ca, other := newTestCA(t), newTestCA(t)
	const brokers = "brokers.test"
	use := func(u ...x509.ExtKeyUsage) func(c *x509.Certificate) {
		return func(c *x509.Certificate) { c.ExtKeyUsage = u }
	}
	for name, tt := range map[string]struct {
		own    []tls.Certificate
		name   string // Config.BrokerName
		client string // substring of the expected error for a client; empty if Join must succeed
		broker string // likewise for a broker
	}{
		"broker certificate":     {[]tls.Certificate{ca.issue(brokers)}, brokers, "", ""},
		"names the host":         {[]tls.Certificate{ca.issue("127.0.0.1")}, "", "", ""},
		"for any use":            {[]tls.Certificate{ca.issue(brokers, use())}, brokers, "", ""},
		"client certificate":     {[]tls.Certificate{ca.issue("billing")}, brokers, "", "does not have Config.BrokerName"},
		"does not name the host": {[]tls.Certificate{ca.issue(brokers)}, "", "", "set Config.BrokerName"},
		"for clients only":       {[]tls.Certificate{ca.issue(brokers, use(x509.ExtKeyUsageClientAuth))}, brokers, "", "for clients only"},
		"for servers only":       {[]tls.Certificate{ca.issue(brokers, use(x509.ExtKeyUsageServerAuth))}, brokers, "for servers only", "for servers only"},
		"of another authority":   {[]tls.Certificate{other.issue(brokers)}, brokers, "", "no authority that this broker trusts"},
		"none":                   {nil, brokers, "has no certificate", "has no certificate"},
		"several certificates":   {[]tls.Certificate{other.issue("billing"), ca.issue(brokers)}, brokers, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := mutualTLSConfig(ca, tt.own...)
			cfg.BrokerName = tt.name
			for want, at := range map[string]transport.Addr{"client " + tt.client: "", "broker " + tt.broker: "127.0.0.1:7070"} {
				var handler transport.Handler
				if at != "" {
					ln, err := net.Listen("tcp", "127.0.0.1:0")
					require.NoError(t, err)
					defer ln.Close()
					cfg.Listener, handler = ln, echo
				}
				node, err := mustNew(t, cfg).Join(at, handler)
				if _, want, _ = strings.Cut(want, " "); want != "" {
					require.ErrorContains(t, err, want)
					continue
				}
				require.NoError(t, err)
				require.NoError(t, node.Close())
			}
		})
	}
}

// If only one side uses TLS, both sides must log the mismatch, and the call's error must explain
// it.
func TestTLSMismatchIsLoggedOnBothSides(t *testing.T) {
	ca := newTestCA(t)
	secure := mutualTLSConfig(ca, ca.issue("127.0.0.1"))
	for name, tt := range map[string]struct {
		caller, broker         Config
		wantCaller, wantBroker string
	}{
		"only the broker uses TLS": {Config{}, secure, "if the node uses TLS, set Config.TLS here too", "the other node does not use it; set Config.TLS there"},
		"only the caller uses TLS": {secure, Config{}, "a node without Config.TLS does so", "set Config.TLS here too"},
	} {
		t.Run(name, func(t *testing.T) {
			var brokerLog, callerLog logBuffer
			tt.broker.Logger, tt.caller.Logger = slog.New(slog.NewTextHandler(&brokerLog, nil)), slog.New(slog.NewTextHandler(&callerLog, nil))
			_, to := joinLoopback(t, tt.broker, echo)
			caller, _ := joinLoopback(t, tt.caller, nil)
			for range failedDialsBeforeBackoff {
				require.ErrorContains(t, tryCall(t, caller, to), tt.wantCaller)
			}
			require.Eventually(t, func() bool { return strings.Contains(brokerLog.String(), tt.wantBroker) }, 10*time.Second, time.Millisecond)
			require.Eventually(t, func() bool { return strings.Contains(callerLog.String(), tt.wantCaller) }, 10*time.Second, time.Millisecond)
			require.Equal(t, 1, strings.Count(callerLog.String(), "connection failed"))
		})
	}
}

// A logBuffer collects log output. Its Write and String methods are safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	strings.Builder
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Builder.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Builder.String()
}

func TestCertificatesCanBeRotatedWithoutRestart(t *testing.T) {
	old, next := newTestCA(t), newTestCA(t)
	const brokers = "brokers.test"
	var current atomic.Pointer[tls.Config]
	use := func(a *testCA) {
		current.Store(&tls.Config{Certificates: []tls.Certificate{a.issue(brokers)}, RootCAs: a.pool()})
	}
	use(old)
	running := Config{BrokerName: brokers, TLS: func() (*tls.Config, error) { return current.Load(), nil }}
	_, to := joinLoopback(t, running, func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
		return transport.Frame{}, nil
	})
	client := func(a *testCA) transport.Node {
		cfg := mutualTLSConfig(a, a.issue("billing"))
		cfg.BrokerName = brokers
		node, _ := joinLoopback(t, cfg, nil)
		return node
	}
	connected := client(old)
	require.NoError(t, tryCall(t, connected, to))
	require.Error(t, tryCall(t, client(next), to))

	use(next)
	require.NoError(t, tryCall(t, client(next), to))
	require.Error(t, tryCall(t, client(old), to))
	require.NoError(t, tryCall(t, connected, to), "rotation must not affect an existing connection")
}

func TestJoinFailsOnMissingCertificateFile(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	tr := mustNew(t, Config{Listener: ln, TLS: Files("tls.crt", "tls.key", t.TempDir()+"/missing.crt")})
	_, err = tr.Join(transport.Addr(ln.Addr().String()), func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
		return transport.Frame{}, nil
	})
	require.ErrorContains(t, err, "missing.crt: no such file")
	_, err = tr.Join("", nil)
	require.ErrorContains(t, err, "missing.crt: no such file")
}

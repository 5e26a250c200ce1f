package tcp

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/certname"
	"github.com/samsalog/samsa/transport"
)

// A testPeer is an identity together with the address that it claims.
type testPeer struct {
	tlsIdentity
	addr transport.Addr
}

// handshakePeers performs a TLS handshake over the loopback interface. It returns the peer that
// each side authenticated, or the errors if either side rejected the other.
func handshakePeers(t *testing.T, dialer testPeer, to transport.Addr, acceptor testPeer) (callee, caller transport.Peer, err error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	out, err := net.Dial("tcp", ln.Addr().String())
	require.NoError(t, err)
	defer out.Close()
	in, err := ln.Accept()
	require.NoError(t, err)
	deadline := time.Now().Add(10 * time.Second)
	require.NoError(t, errors.Join(out.SetDeadline(deadline), in.SetDeadline(deadline)))

	refused := make(chan error, 1)
	go func() {
		defer in.Close()
		refused <- func() (err error) {
			cfg, err := acceptor.serverConfig()
			if err != nil {
				return err
			}
			conn := tls.Server(in, cfg)
			if err := conn.HandshakeContext(t.Context()); err != nil {
				return err
			}
			if caller, err = acceptor.verifyPeer(conn.ConnectionState(), dialer.addr); err != nil {
				return err
			}
			_, err = conn.Write([]byte("welcome"))
			return err
		}()
	}()
	err = func() error {
		cfg, err := dialer.clientConfig(to)
		if err != nil {
			return err
		}
		conn := tls.Client(out, cfg)
		if err := conn.HandshakeContext(t.Context()); err != nil {
			return err
		}
		if callee, err = dialer.verifyPeer(conn.ConnectionState(), to); err != nil {
			return err
		}
		_, err = conn.Read(make([]byte, 7))
		return err
	}()
	out.Close()
	if other := <-refused; err != nil && other != nil {
		err = errors.Join(err, other)
	}
	return callee, caller, err
}

func TestTLSHandshakeAcceptsOnlyValidCertificates(t *testing.T) {
	ca, other := newTestCA(t), newTestCA(t)
	const brokers, a, b = "brokers.test", "a.test:7070", "b.test:7070"
	none := tls.Certificate{}
	expired := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	notYet := func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }
	clientOnly := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }
	anyUse := func(c *x509.Certificate) { c.ExtKeyUsage = nil }

	for name, tt := range map[string]struct {
		brokerName string
		from       transport.Addr // empty if the dialer is a client
		dialer     tls.Certificate
		to         transport.Addr
		acceptor   tls.Certificate
		want       string // substring of the expected error; empty if the handshake must succeed
	}{
		"two brokers":                        {brokers, a, ca.issue(brokers), b, ca.issue(brokers), ""},
		"certificates for any use":           {brokers, a, ca.issue(brokers, anyUse), b, ca.issue(brokers, anyUse), ""},
		"a client":                           {brokers, "", ca.issue("billing"), b, ca.issue(brokers), ""},
		"a client with a client certificate": {brokers, "", ca.issue("billing", clientOnly), b, ca.issue(brokers), ""},
		"a client with a broker's name":      {brokers, "", ca.issue(brokers), b, ca.issue(brokers), ""},

		"a client's certificate dials as a broker":   {brokers, a, ca.issue("billing"), b, ca.issue(brokers), "not brokers.test"},
		"a client's certificate accepts as a broker": {brokers, "", ca.issue("billing"), b, ca.issue("billing"), "not brokers.test"},
		"the host name instead of BrokerName":        {brokers, a, ca.issue("a.test"), b, ca.issue(brokers), "not brokers.test"},
		"a broker dials with a client certificate":   {brokers, a, ca.issue(brokers, clientOnly), b, ca.issue(brokers), "for clients only"},
		"a broker accepts with a client certificate": {brokers, "", ca.issue("billing"), b, ca.issue(brokers, clientOnly), "incompatible key usage"},

		"a client without a certificate":         {brokers, "", none, b, ca.issue(brokers), "certificate required"},
		"a broker dials without a certificate":   {brokers, a, none, b, ca.issue(brokers), "certificate required"},
		"a broker accepts without a certificate": {brokers, "", ca.issue("billing"), b, none, "has no certificate"},
		"a client of another authority":          {brokers, "", other.issue("billing"), b, ca.issue(brokers), "unknown authority"},
		"a dialer of another authority":          {brokers, a, other.issue(brokers), b, ca.issue(brokers), "unknown authority"},
		"an acceptor of another authority":       {brokers, "", ca.issue("billing"), b, other.issue(brokers), "unknown authority"},
		"an expired client":                      {brokers, "", ca.issue("billing", expired), b, ca.issue(brokers), "expired"},
		"an expired broker":                      {brokers, "", ca.issue("billing"), b, ca.issue(brokers, expired), "expired"},
		"a client that is not valid yet":         {brokers, "", ca.issue("billing", notYet), b, ca.issue(brokers), "not yet valid"},
		"a broker that is not valid yet":         {brokers, "", ca.issue("billing"), b, ca.issue(brokers, notYet), "not yet valid"},
		"a dialer that is not valid yet":         {brokers, a, ca.issue(brokers, notYet), b, ca.issue(brokers), "not yet valid"},
		"an acceptor's certificate expired":      {brokers, a, ca.issue(brokers), b, ca.issue(brokers, expired), "expired"},

		"host names":                           {"", a, ca.issue("a.test"), b, ca.issue("b.test"), ""},
		"a wildcard for all hosts":             {"", a, ca.issue("*.test"), b, ca.issue("*.test"), ""},
		"a host's name ends in a dot":          {"", "a.test.:7070", ca.issue("a.test"), "B.test.:7070", ca.issue("b.test"), ""},
		"IP addresses":                         {"", "127.0.0.1:7070", ca.issue("127.0.0.1"), "[::1]:7070", ca.issue("::1"), ""},
		"a client, with brokers named by host": {"", "", ca.issue("billing"), b, ca.issue("b.test"), ""},
		"the dialer is another host":           {"", a, ca.issue("c.test"), b, ca.issue("b.test"), "not a.test"},
		"a client dials as a host":             {"", a, ca.issue("a.test", clientOnly), b, ca.issue("b.test"), "for clients only"},
		"the acceptor is another host":         {"", a, ca.issue("a.test"), b, ca.issue("a.test"), "not b.test"},
		"the dialer has another IP":            {"", "127.0.0.2:7070", ca.issue("127.0.0.1"), b, ca.issue("b.test"), "not 127.0.0.2"},
		"the acceptor has another IP":          {"", a, ca.issue("a.test"), "127.0.0.2:7070", ca.issue("127.0.0.1"), "not 127.0.0.2"},
		"a name does not prove an IP":          {"", a, ca.issue("a.test"), "127.0.0.1:7070", ca.issue("b.test"), "127.0.0.1"},
		"an address without a host":            {"", a, ca.issue("a.test"), ":7070", ca.issue("b.test"), "no host"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newPeer := func(own tls.Certificate, addr transport.Addr) testPeer {
				cfg := &tls.Config{RootCAs: ca.pool()}
				if own.Leaf != nil {
					cfg.Certificates = []tls.Certificate{own}
				}
				return testPeer{tlsIdentity{func() (*tls.Config, error) { return cfg, nil }, tt.brokerName, slog.New(slog.DiscardHandler), nil}, addr}
			}
			callee, caller, err := handshakePeers(t, newPeer(tt.dialer, tt.from), tt.to, newPeer(tt.acceptor, tt.to))
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				return
			}
			require.NoError(t, err)
			require.Equal(t, transport.Peer{Addr: tt.to, Name: certname.Holder(tt.acceptor.Leaf), Certificates: tt.acceptor.Certificate}, callee)
			require.Equal(t, transport.Peer{Addr: tt.from, Name: certname.Holder(tt.dialer.Leaf), Certificates: tt.dialer.Certificate}, caller)
		})
	}
}

func TestUserTLSConfigCannotWeakenSecurity(t *testing.T) {
	ca := newTestCA(t)
	own := []tls.Certificate{ca.issue("a.test")}
	var logged bytes.Buffer
	newIdentity := func(cfg *tls.Config, err error) tlsIdentity {
		return tlsIdentity{func() (*tls.Config, error) { return cfg, err }, "", slog.New(slog.NewTextHandler(&logged, nil)), nil}
	}

	cfg := &tls.Config{
		Certificates: own, RootCAs: ca.pool(), MaxVersion: tls.VersionTLS12, NextProtos: []string{"h2"}, ClientAuth: tls.NoClientCert,
		ClientSessionCache: tls.NewLRUClientSessionCache(1),
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return &tls.Config{Certificates: own}, nil },
	}
	before := cfg.Clone()
	strict := newIdentity(cfg, nil)
	_, _, err := handshakePeers(t, testPeer{strict, "a.test:1"}, "a.test:2", testPeer{strict, "a.test:2"})
	require.NoError(t, err)
	accepting, err := strict.serverConfig()
	require.NoError(t, err)
	require.Equal(t, tls.RequireAndVerifyClientCert, accepting.ClientAuth)
	require.NotNil(t, accepting.ClientCAs, "public authorities must not vouch for clients")
	require.Nil(t, accepting.GetConfigForClient)
	require.True(t, accepting.SessionTicketsDisabled)
	require.Equal(t, before.MaxVersion, cfg.MaxVersion, "the user's configuration was modified")

	for want, id := range map[string]tlsIdentity{
		"InsecureSkipVerify":       newIdentity(&tls.Config{Certificates: own, RootCAs: ca.pool(), InsecureSkipVerify: true}, nil),
		"no certificate authority": newIdentity(&tls.Config{Certificates: own}, nil),
		"no configuration":         newIdentity(nil, nil),
		"disk on fire":             newIdentity(nil, errors.New("disk on fire")),
	} {
		_, err := id.serverConfig()
		require.ErrorContains(t, err, want)
		_, err = id.clientConfig("a.test:1")
		require.ErrorContains(t, err, want)
	}

	require.Empty(t, logged.String())
	_, err = newIdentity(cfg, errors.New("kept the old one")).serverConfig()
	require.NoError(t, err)
	require.Contains(t, logged.String(), "kept the old one")
}

func TestPeerVerificationRequiresALPNAndCertificate(t *testing.T) {
	_, err := tlsIdentity{}.verifyPeer(tls.ConnectionState{NegotiatedProtocol: "h2"}, "")
	require.EqualError(t, err, `the peer speaks "h2", not "samsa/1"`)
	_, err = tlsIdentity{}.verifyPeer(tls.ConnectionState{NegotiatedProtocol: alpnProtocol}, "")
	require.EqualError(t, err, "the peer has shown no certificate")
}

func TestWildcardCertificateNeverMatchesBrokerName(t *testing.T) {
	ca := newTestCA(t)
	config := func(name string) Config {
		cfg := mutualTLSConfig(ca, ca.issue(name))
		cfg.BrokerName = "broker.shop.test"
		return cfg
	}
	_, err := new(memNetwork).newTCP(t, config("*.shop.test")).Join("b:1", echo)
	require.ErrorContains(t, err, "only by a wildcard")

	unchecked := config("*.shop.test")
	unchecked.TLS = skipOwnCertificateCheck(unchecked.TLS)
	wild, wildAddr := joinLoopback(t, unchecked, echo)
	exact, exactAddr := joinLoopback(t, config("Broker.shop.test"), echo)
	require.ErrorContains(t, tryCall(t, wild, exactAddr), "only by a wildcard")
	require.ErrorContains(t, tryCall(t, exact, wildAddr), "only by a wildcard")
	client, _ := joinLoopback(t, config("*.shop.test"), nil)
	require.NoError(t, tryCall(t, client, exactAddr), "a client may have a wildcard")
}

func TestWildcardForABrokersHostIsRejectedOrLogged(t *testing.T) {
	ca := newTestCA(t)
	var logged bytes.Buffer
	cfg := mutualTLSConfig(ca, ca.issue("*.shop.test"))
	cfg.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	lenient := new(memNetwork).newTCP(t, cfg)
	joinNode(t, lenient, "a.shop.test:1", echo)
	joinNode(t, lenient, "b.shop.test:1", echo)
	require.Equal(t, 1, strings.Count(logged.String(), `WARN msg="wildcard certificate`), "%s", &logged)

	cfg.StrictNames = true
	_, err := new(memNetwork).newTCP(t, cfg).Join("a.shop.test:1", echo)
	require.ErrorContains(t, err, "only by a wildcard")
}

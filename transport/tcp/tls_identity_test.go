package tcp

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// A party is an identity in a test, with the address at which others call it.
type party struct {
	identity
	addr transport.Addr
}

// meet connects two nodes over the loopback interface. It returns whom each of them sees, and the error of
// the side that refused the other.
func meet(t *testing.T, dialer party, to transport.Addr, acceptor party) (seen, caller transport.Peer, err error) {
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
			cfg, err := acceptor.acceptor()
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
		cfg, err := dialer.dialer(to)
		if err != nil {
			return err
		}
		conn := tls.Client(out, cfg)
		if err := conn.HandshakeContext(t.Context()); err != nil {
			return err
		}
		if seen, err = dialer.verifyPeer(conn.ConnectionState(), to); err != nil {
			return err
		}
		_, err = conn.Read(make([]byte, 7))
		return err
	}()
	out.Close()
	if other := <-refused; err != nil && other != nil {
		err = errors.Join(err, other)
	}
	return seen, caller, err
}

func TestExactlyTheRightCertificatesPass(t *testing.T) {
	ours, other := newAuthority(t), newAuthority(t)
	const brokers, a, b = "brokers.test", "a.test:7070", "b.test:7070"
	none := tls.Certificate{}
	expired := func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }
	notYet := func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }
	clientOnly := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }
	anyUse := func(c *x509.Certificate) { c.ExtKeyUsage = nil }

	for name, tt := range map[string]struct {
		brokerName string
		from       transport.Addr // empty: the dialler is a client
		dialer     tls.Certificate
		to         transport.Addr
		acceptor   tls.Certificate
		want       string // part of the error; empty: they connect
	}{
		"two brokers":                        {brokers, a, ours.named(brokers), b, ours.named(brokers), ""},
		"certificates for any use":           {brokers, a, ours.named(brokers, anyUse), b, ours.named(brokers, anyUse), ""},
		"a client":                           {brokers, "", ours.named("billing"), b, ours.named(brokers), ""},
		"a client with a client certificate": {brokers, "", ours.named("billing", clientOnly), b, ours.named(brokers), ""},
		"a client with a broker's name":      {brokers, "", ours.named(brokers), b, ours.named(brokers), ""},

		"a client's certificate dials as a broker":   {brokers, a, ours.named("billing"), b, ours.named(brokers), "not brokers.test"},
		"a client's certificate answers as a broker": {brokers, "", ours.named("billing"), b, ours.named("billing"), "not brokers.test"},
		"the host's name instead of the brokers'":    {brokers, a, ours.named("a.test"), b, ours.named(brokers), "not brokers.test"},
		"a broker dials with a client certificate":   {brokers, a, ours.named(brokers, clientOnly), b, ours.named(brokers), "for clients only"},
		"a broker answers with a client certificate": {brokers, "", ours.named("billing"), b, ours.named(brokers, clientOnly), "incompatible key usage"},

		"a client without a certificate":    {brokers, "", none, b, ours.named(brokers), "certificate required"},
		"a broker dials without one":        {brokers, a, none, b, ours.named(brokers), "certificate required"},
		"a broker answers without one":      {brokers, "", ours.named("billing"), b, none, "has no certificate"},
		"a client of another authority":     {brokers, "", other.named("billing"), b, ours.named(brokers), "unknown authority"},
		"a dialler of another authority":    {brokers, a, other.named(brokers), b, ours.named(brokers), "unknown authority"},
		"an acceptor of another authority":  {brokers, "", ours.named("billing"), b, other.named(brokers), "unknown authority"},
		"an expired client":                 {brokers, "", ours.named("billing", expired), b, ours.named(brokers), "expired"},
		"an expired broker":                 {brokers, "", ours.named("billing"), b, ours.named(brokers, expired), "expired"},
		"a client that is not valid yet":    {brokers, "", ours.named("billing", notYet), b, ours.named(brokers), "not yet valid"},
		"a broker that is not valid yet":    {brokers, "", ours.named("billing"), b, ours.named(brokers, notYet), "not yet valid"},
		"a dialler that is not valid yet":   {brokers, a, ours.named(brokers, notYet), b, ours.named(brokers), "not yet valid"},
		"an acceptor's certificate expired": {brokers, a, ours.named(brokers), b, ours.named(brokers, expired), "expired"},

		"hosts' names":                {"", a, ours.named("a.test"), b, ours.named("b.test"), ""},
		"a name for all hosts":        {"", a, ours.named("*.test"), b, ours.named("*.test"), ""},
		"a host's name ends in a dot": {"", "a.test.:7070", ours.named("a.test"), "B.test.:7070", ours.named("b.test"), ""},
		"IP addresses":                {"", "127.0.0.1:7070", ours.named("127.0.0.1"), "[::1]:7070", ours.named("::1"), ""},
		"a client of hosts":           {"", "", ours.named("billing"), b, ours.named("b.test"), ""},
		"the dialler is another host": {"", a, ours.named("c.test"), b, ours.named("b.test"), "not a.test"},
		"a client dials as a host":    {"", a, ours.named("a.test", clientOnly), b, ours.named("b.test"), "for clients only"},
		"the acceptor is another":     {"", a, ours.named("a.test"), b, ours.named("a.test"), "not b.test"},
		"the dialler has another IP":  {"", "127.0.0.2:7070", ours.named("127.0.0.1"), b, ours.named("b.test"), "not 127.0.0.2"},
		"the acceptor has another IP": {"", a, ours.named("a.test"), "127.0.0.2:7070", ours.named("127.0.0.1"), "not 127.0.0.2"},
		"a name does not prove an IP": {"", a, ours.named("a.test"), "127.0.0.1:7070", ours.named("b.test"), "127.0.0.1"},
		"an address without a host":   {"", a, ours.named("a.test"), ":7070", ours.named("b.test"), "no host"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			with := func(own tls.Certificate, addr transport.Addr) party {
				cfg := &tls.Config{RootCAs: ours.pool()}
				if own.Leaf != nil {
					cfg.Certificates = []tls.Certificate{own}
				}
				return party{identity{func() (*tls.Config, error) { return cfg, nil }, tt.brokerName, slog.New(slog.DiscardHandler)}, addr}
			}
			seen, caller, err := meet(t, with(tt.dialer, tt.from), tt.to, with(tt.acceptor, tt.to))
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				return
			}
			require.NoError(t, err)
			require.Equal(t, transport.Peer{Addr: tt.to, Name: firstName(tt.acceptor.Leaf), Certificates: tt.acceptor.Certificate}, seen)
			require.Equal(t, transport.Peer{Addr: tt.from, Name: firstName(tt.dialer.Leaf), Certificates: tt.dialer.Certificate}, caller)
		})
	}
}

func TestTheUsersConfigurationCannotWeakenTheRules(t *testing.T) {
	ours := newAuthority(t)
	own := []tls.Certificate{ours.named("a.test")}
	var logged bytes.Buffer
	with := func(cfg *tls.Config, err error) identity {
		return identity{func() (*tls.Config, error) { return cfg, err }, "", slog.New(slog.NewTextHandler(&logged, nil))}
	}

	cfg := &tls.Config{
		Certificates: own, RootCAs: ours.pool(), MaxVersion: tls.VersionTLS12, NextProtos: []string{"h2"}, ClientAuth: tls.NoClientCert,
		ClientSessionCache: tls.NewLRUClientSessionCache(1),
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return &tls.Config{Certificates: own}, nil },
	}
	before := cfg.Clone()
	strict := with(cfg, nil)
	_, _, err := meet(t, party{strict, "a.test:1"}, "a.test:2", party{strict, "a.test:2"})
	require.NoError(t, err)
	accepting, err := strict.acceptor()
	require.NoError(t, err)
	require.Equal(t, tls.RequireAndVerifyClientCert, accepting.ClientAuth)
	require.NotNil(t, accepting.ClientCAs, "public authorities must not vouch for clients")
	require.Nil(t, accepting.GetConfigForClient)
	require.True(t, accepting.SessionTicketsDisabled)
	require.Equal(t, before.MaxVersion, cfg.MaxVersion, "the user's own value changed")

	for want, id := range map[string]identity{
		"InsecureSkipVerify":       with(&tls.Config{Certificates: own, RootCAs: ours.pool(), InsecureSkipVerify: true}, nil),
		"no certificate authority": with(&tls.Config{Certificates: own}, nil),
		"no configuration":         with(nil, nil),
		"disk on fire":             with(nil, errors.New("disk on fire")),
	} {
		_, err := id.acceptor()
		require.ErrorContains(t, err, want)
		_, err = id.dialer("a.test:1")
		require.ErrorContains(t, err, want)
	}

	require.Empty(t, logged.String())
	_, err = with(cfg, errors.New("kept the old one")).acceptor()
	require.NoError(t, err)
	require.Contains(t, logged.String(), "kept the old one")
}

func TestAPeerMustSpeakOurProtocol(t *testing.T) {
	_, err := identity{}.verifyPeer(tls.ConnectionState{NegotiatedProtocol: "h2"}, "")
	require.EqualError(t, err, `the peer speaks "h2", not "samsa/1"`)
	_, err = identity{}.verifyPeer(tls.ConnectionState{NegotiatedProtocol: protocol}, "")
	require.EqualError(t, err, "the peer has shown no certificate")
}

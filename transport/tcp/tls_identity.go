package tcp

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/samsalog/samsa/internal/base/certname"
	"github.com/samsalog/samsa/transport"
)

// alpnProtocol is the application protocol that both sides must negotiate in the TLS handshake.
const alpnProtocol = "samsa/1"

// A tlsIdentity builds this node's TLS configurations and verifies the certificates of its peers.
// Both sides of a connection present a certificate. A peer that has an address is a broker, and its
// certificate must contain brokerName, or the host of that address if brokerName is empty.
type tlsIdentity struct {
	loadTLSConfig func() (*tls.Config, error) // Config.TLS
	brokerName    string                      // Config.BrokerName
	logger        *slog.Logger

	// inferredName stands in for an empty brokerName. baseConfig takes it from this node's own certificate.
	inferredName *atomic.Pointer[string] // nil if brokerName is set
}

// clientConfig returns the TLS configuration for dialing the broker at address to.
func (id tlsIdentity) clientConfig(to transport.Addr) (*tls.Config, error) {
	cfg, err := id.baseConfig()
	if err != nil {
		return nil, err
	}
	name, err := id.expectedCertificateName(to)
	if err != nil {
		return nil, err
	}
	cfg.ServerName = name
	if cfg.GetClientCertificate == nil && len(cfg.Certificates) > 0 {
		// By default, crypto/tls sends no client certificate unless the server lists its issuer as
		// acceptable. Always send it, so that the broker can report the real problem.
		own := &cfg.Certificates[0]
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	}
	return cfg, nil
}

// serverConfig returns the TLS configuration for an accepted connection.
func (id tlsIdentity) serverConfig() (*tls.Config, error) {
	cfg, err := id.baseConfig()
	if err != nil {
		return nil, err
	}
	if len(cfg.Certificates) == 0 && cfg.GetCertificate == nil {
		return nil, errors.New("the TLS configuration has no certificate; a broker needs one")
	}
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	return cfg, nil
}

// baseConfig returns a copy of the user's TLS configuration, with the settings enforced that apply
// to both dialed and accepted connections.
func (id tlsIdentity) baseConfig() (*tls.Config, error) {
	userCfg, err := id.loadTLSConfig()
	switch {
	case userCfg == nil && err == nil:
		return nil, errors.New("Config.TLS returned no configuration")
	case userCfg == nil:
		return nil, err
	case err != nil:
		id.logger.Error("TLS certificate renewal failed", "error", err)
	}
	if userCfg.InsecureSkipVerify {
		return nil, errors.New("the TLS configuration sets InsecureSkipVerify; remove it, because brokers must be verified")
	}
	cfg := userCfg.Clone()
	// With a nil pool, crypto/tls would fall back to the system roots, and trust any peer with a
	// certificate from a public CA.
	if cfg.ClientCAs == nil {
		cfg.ClientCAs = cfg.RootCAs
	}
	if cfg.RootCAs == nil {
		cfg.RootCAs = cfg.ClientCAs
	}
	if cfg.RootCAs == nil {
		return nil, errors.New("the TLS configuration has no certificate authority; set RootCAs")
	}
	cfg.MinVersion, cfg.MaxVersion = tls.VersionTLS13, tls.VersionTLS13
	cfg.NextProtos = []string{alpnProtocol}
	cfg.GetConfigForClient = nil // the callback could override the enforced settings
	// A resumed session would skip verification of the certificate chain.
	cfg.SessionTicketsDisabled, cfg.ClientSessionCache = true, nil
	cfg.DynamicRecordSizingDisabled = true
	if own, _ := leafCertificate(cfg); own != nil && id.inferredName != nil {
		id.inferredName.Store(new(certname.Brokers(own)))
	}
	return cfg, nil
}

// sharedBrokerName returns the name that all brokers have, or "" if each has that of its host.
func (id tlsIdentity) sharedBrokerName() string {
	if id.inferredName != nil && id.inferredName.Load() != nil {
		return *id.inferredName.Load()
	}
	return id.brokerName
}

// verifyPeer checks a completed handshake and returns the authenticated peer. The claimed address
// is the one that was dialed or that the peer announced, and is empty for a client. The caller must
// fill in Peer.Remote.
func (id tlsIdentity) verifyPeer(state tls.ConnectionState, claimed transport.Addr) (transport.Peer, error) {
	if state.NegotiatedProtocol != alpnProtocol {
		return transport.Peer{}, fmt.Errorf("the peer speaks %q, not %q", state.NegotiatedProtocol, alpnProtocol)
	}
	if len(state.VerifiedChains) == 0 {
		return transport.Peer{}, errors.New("the peer has shown no certificate")
	}
	leaf := state.PeerCertificates[0]
	if claimed != "" {
		if err := id.verifyBroker(leaf, claimed); err != nil {
			return transport.Peer{}, fmt.Errorf("the peer is not the broker at %q: %w", claimed, err)
		}
	}
	peer := transport.Peer{Addr: claimed, Name: certname.Holder(leaf)}
	for _, c := range state.PeerCertificates {
		peer.Certificates = append(peer.Certificates, c.Raw)
	}
	return peer, nil
}

// verifyBroker returns an error unless leaf is a valid certificate for the broker at addr.
func (id tlsIdentity) verifyBroker(leaf *x509.Certificate, addr transport.Addr) error {
	name, err := id.expectedCertificateName(addr)
	if err != nil {
		return err
	}
	// When a broker dials, the handshake checks only the client key usage. A broker's certificate
	// must allow server authentication too.
	if !allowsExtKeyUsage(leaf, x509.ExtKeyUsageServerAuth) {
		return errors.New("its certificate is for clients only")
	}
	return leaf.VerifyHostname(name)
}

// expectedCertificateName returns the name that the certificate of the broker at addr must contain.
func (id tlsIdentity) expectedCertificateName(addr transport.Addr) (string, error) {
	host, _, err := net.SplitHostPort(string(addr))
	switch shared := id.sharedBrokerName(); {
	case err != nil:
		return "", err
	case shared != "":
		return shared, nil
	case host == "":
		return "", fmt.Errorf("address %q has no host", addr)
	}
	return strings.TrimSuffix(host, "."), nil
}

// checkWildcardCertificate applies the wildcard policy to a certificate that is already known to be
// valid for the broker at addr. If the name matches only through a wildcard, it returns an error
// for a name that all brokers share, or under Config.StrictNames. Otherwise it logs one warning per
// distinct list of names.
func (t *TCP) checkWildcardCertificate(leaf *x509.Certificate, addr transport.Addr) error {
	name, err := t.identity.expectedCertificateName(addr)
	if err != nil {
		return err
	}
	name = strings.TrimSuffix(name, ".")
	if net.ParseIP(name) != nil || slices.ContainsFunc(leaf.DNSNames, func(n string) bool { return strings.EqualFold(n, name) }) {
		return nil
	}
	if t.identity.sharedBrokerName() != "" {
		return fmt.Errorf("the certificate for %q matches BrokerName %q only by a wildcard; issue one with the exact name", leaf.DNSNames, name)
	}
	if t.cfg.StrictNames {
		return fmt.Errorf("the certificate for %q matches broker name %q only by a wildcard, which Config.StrictNames forbids; issue one with the exact name", leaf.DNSNames, name)
	}
	names := strings.Join(leaf.DNSNames, ",") // the CA controls these names, so a peer cannot grow the map at will
	if _, warned := t.warnedWildcardCerts.LoadOrStore(names, true); !warned {
		t.cfg.Logger.Warn("wildcard certificate accepted as a broker; issue exact names and set tcp.Config.StrictNames",
			"address", addr, "name", name, "certificate", names,
			"remedy", "where that field cannot be set, as in samsa serve, give the brokers a shared name, or use a CA that issues no wildcards")
	}
	return nil
}

package tcp

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/samsalog/samsa/transport"
)

// protocol is the name that both sides must agree on in the TLS handshake.
const protocol = "samsa/1"

// An identity proves this node's name, and checks the names of its peers. Both sides of a connection show
// a certificate. A peer with an address is a broker: its certificate has the name brokerName, or the
// host of its address if brokerName is empty.
type identity struct {
	tls        func() (*tls.Config, error) // Config.TLS
	brokerName string                      // Config.BrokerName
	logger     *slog.Logger
}

// dialer returns the configuration for a connection to the broker at address to.
func (id identity) dialer(to transport.Addr) (*tls.Config, error) {
	name, err := id.nameOf(to)
	if err != nil {
		return nil, err
	}
	cfg, err := id.config()
	if err != nil {
		return nil, err
	}
	cfg.ServerName = name
	if cfg.GetClientCertificate == nil && len(cfg.Certificates) > 0 {
		// By default Go shows no certificate if the broker does not know its authority. The broker
		// could then not say what is wrong.
		own := &cfg.Certificates[0]
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	}
	return cfg, nil
}

// acceptor returns the configuration for a connection that another node has opened.
func (id identity) acceptor() (*tls.Config, error) {
	cfg, err := id.config()
	if err != nil {
		return nil, err
	}
	if len(cfg.Certificates) == 0 && cfg.GetCertificate == nil {
		return nil, errors.New("the TLS configuration has no certificate; a broker needs one")
	}
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	return cfg, nil
}

// config returns the user's configuration with the rules that hold in both directions.
func (id identity) config() (*tls.Config, error) {
	given, err := id.tls()
	switch {
	case given == nil && err == nil:
		return nil, errors.New("Config.TLS returned no configuration")
	case given == nil:
		return nil, err
	case err != nil:
		id.logger.Error("TLS certificate renewal failed", "error", err)
	}
	if given.InsecureSkipVerify {
		return nil, errors.New("the TLS configuration sets InsecureSkipVerify; remove it, because brokers must be verified")
	}
	cfg := given.Clone()
	// Without authorities of its own, Go would trust each client that a public one has certified.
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
	cfg.NextProtos = []string{protocol}
	cfg.GetConfigForClient = nil // It could undo these rules.
	// A resumed session would skip the check of the certificate chain.
	cfg.SessionTicketsDisabled, cfg.ClientSessionCache = true, nil
	cfg.DynamicRecordSizingDisabled = true
	return cfg, nil
}

// verifyPeer returns the peer of a finished handshake. claimed is the address that the peer has, or
// says it has, and is empty for a client. The caller fills in Peer.Remote.
func (id identity) verifyPeer(state tls.ConnectionState, claimed transport.Addr) (transport.Peer, error) {
	if state.NegotiatedProtocol != protocol {
		return transport.Peer{}, fmt.Errorf("the peer speaks %q, not %q", state.NegotiatedProtocol, protocol)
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
	peer := transport.Peer{Addr: claimed, Name: firstName(leaf)}
	for _, c := range state.PeerCertificates {
		peer.Certificates = append(peer.Certificates, c.Raw)
	}
	return peer, nil
}

// verifyBroker returns nil if a certificate is that of the broker at addr.
func (id identity) verifyBroker(leaf *x509.Certificate, addr transport.Addr) error {
	name, err := id.nameOf(addr)
	if err != nil {
		return err
	}
	// A broker that dials has shown a certificate for clients. As a broker it needs one for servers too.
	if !usable(leaf, x509.ExtKeyUsageServerAuth) {
		return errors.New("its certificate is for clients only")
	}
	return leaf.VerifyHostname(name)
}

// nameOf returns the name that the certificate of the broker at addr must have.
func (id identity) nameOf(addr transport.Addr) (string, error) {
	host, _, err := net.SplitHostPort(string(addr))
	switch {
	case err != nil:
		return "", err
	case id.brokerName != "":
		return id.brokerName, nil
	case host == "":
		return "", fmt.Errorf("address %q has no host", addr)
	}
	return strings.TrimSuffix(host, "."), nil
}

// firstName returns the first name that a certificate vouches for.
func firstName(c *x509.Certificate) string {
	switch {
	case len(c.DNSNames) > 0:
		return c.DNSNames[0]
	case len(c.URIs) > 0:
		return c.URIs[0].String()
	case len(c.IPAddresses) > 0:
		return c.IPAddresses[0].String()
	}
	return c.Subject.CommonName
}

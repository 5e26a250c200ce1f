package tcp

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/samsalog/samsa/transport"
)

// checkWildcard examines a certificate that is valid for the broker at addr. If only a wildcard
// makes it so, the result is an error with Config.StrictNames, and otherwise one warning per name.
func (t *TCP) checkWildcard(leaf *x509.Certificate, addr transport.Addr) error {
	name, err := t.id.nameOf(addr)
	if err != nil {
		return err
	}
	name = strings.TrimSuffix(name, ".")
	if net.ParseIP(name) != nil || slices.ContainsFunc(leaf.DNSNames, func(n string) bool { return strings.EqualFold(n, name) }) {
		return nil
	}
	if t.cfg.StrictNames {
		return fmt.Errorf("the certificate for %q matches broker name %q only by a wildcard, which Config.StrictNames forbids; issue one with the exact name", leaf.DNSNames, name)
	}
	names := strings.Join(leaf.DNSNames, ",") // the authority chooses these, so a peer cannot grow the map
	if _, warned := t.wildcards.LoadOrStore(names, true); !warned {
		t.cfg.Logger.Warn("wildcard certificate accepted as a broker; issue exact names and set tcp.Config.StrictNames",
			"address", addr, "name", name, "certificate", names)
	}
	return nil
}

// checkOwnCertificate returns an error if other nodes would refuse the certificate of the broker at addr.
func (t *TCP) checkOwnCertificate(addr transport.Addr) error {
	cfg, err := t.id.acceptor()
	if err != nil {
		return err
	}
	if err := t.id.check(addr, func() (*tls.Config, error) { return cfg, nil }); err != nil {
		return err
	}
	leaf, err := leafOf(cfg)
	if leaf == nil || err != nil {
		return err
	}
	return t.checkWildcard(leaf, addr)
}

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

// checkWildcard applies the wildcard policy to a certificate that is already known to be valid for
// the broker at addr. If the name matches only through a wildcard, it returns an error under
// Config.StrictNames, and otherwise logs one warning per distinct list of names.
func (t *TCP) checkWildcard(leaf *x509.Certificate, addr transport.Addr) error {
	name, err := t.identity.expectedName(addr)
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
	names := strings.Join(leaf.DNSNames, ",") // the CA controls these names, so a peer cannot grow the map at will
	if _, warned := t.warnedWildcards.LoadOrStore(names, true); !warned {
		t.cfg.Logger.Warn("wildcard certificate accepted as a broker; issue exact names and set tcp.Config.StrictNames",
			"address", addr, "name", name, "certificate", names)
	}
	return nil
}

// checkOwnCertificate runs selfCheck and checkWildcard on the certificate of the local broker at
// addr.
func (t *TCP) checkOwnCertificate(addr transport.Addr) error {
	cfg, err := t.identity.serverConfig()
	if err != nil {
		return err
	}
	if err := t.identity.selfCheck(addr, func() (*tls.Config, error) { return cfg, nil }); err != nil {
		return err
	}
	leaf, err := leafOf(cfg)
	if leaf == nil || err != nil {
		return err
	}
	return t.checkWildcard(leaf, addr)
}

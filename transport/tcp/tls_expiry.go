package tcp

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/transport"
)

// certExpiryGracePeriod is how long calls that were accepted before a connection expired may keep
// running.
const certExpiryGracePeriod = 30 * time.Second

var errConnOrCertExpired = errors.New("the connection or the peer's certificate has expired")

// chainsValidUntil returns the expiry time of the longest-lived chain. A chain expires as soon as
// any of its certificates does.
func chainsValidUntil(chains [][]*x509.Certificate) (latest time.Time) {
	for _, chain := range chains {
		if end := slices.MinFunc(chain, compareExpiry).NotAfter; end.After(latest) {
			latest = end
		}
	}
	return latest
}

func compareExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

var _ transport.CertificateReporter = (*node)(nil)

// CertificateValidity implements [transport.CertificateReporter]. A renewed certificate shows
// within certificateCheckInterval.
func (n *node) CertificateValidity() (notBefore, notAfter time.Time) {
	if c := n.firstToExpire.Load(); c != nil {
		return c.NotBefore, c.NotAfter
	}
	return time.Time{}, time.Time{}
}

// recordCertificate updates the result of CertificateValidity, unless cfg is nil.
func (n *node) recordCertificate(cfg *tls.Config) {
	if cfg != nil {
		n.firstToExpire.Store(limitingCertificate(cfg))
	}
}

// limitingCertificate returns the certificate whose expiry makes peers reject a node with
// configuration cfg. That may be its own, an intermediate or the root. The result is nil if the
// certificate is chosen per connection.
func limitingCertificate(cfg *tls.Config) *x509.Certificate {
	leaf, err := leafCertificate(cfg)
	if leaf == nil || err != nil {
		return nil
	}
	presented, intermediates := []*x509.Certificate{leaf}, x509.NewCertPool()
	for _, der := range cfg.Certificates[0].Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			presented = append(presented, c)
			intermediates.AddCert(c)
		}
	}
	opts := x509.VerifyOptions{Roots: cmp.Or(cfg.RootCAs, cfg.ClientCAs), Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	chains, err := leaf.Verify(opts)
	if err != nil { // if a certificate has expired, find the chains that were valid earlier
		opts.CurrentTime = leaf.NotBefore
		if chains, err = leaf.Verify(opts); err != nil {
			chains = [][]*x509.Certificate{presented}
		}
	}
	limits := make([]*x509.Certificate, len(chains))
	for i, chain := range chains {
		limits[i] = slices.MinFunc(chain, compareExpiry)
	}
	return slices.MaxFunc(limits, compareExpiry)
}

// expireAt retires the connection at the given time and closes it certExpiryGracePeriod later,
// whether or not the peer cooperates. The caller must call stop when the connection ends.
func (s *incomingConn) expireAt(deadline time.Time) (stop func()) {
	retire := time.AfterFunc(time.Until(deadline), s.stopAcceptingCalls)
	abort := time.AfterFunc(time.Until(deadline)+certExpiryGracePeriod, func() { _ = s.writer.closeWithError(errConnOrCertExpired) })
	return func() {
		retire.Stop()
		abort.Stop()
	}
}

// stopAcceptingCalls sends a goaway and refuses further requests, but lets accepted ones finish.
// The peer must then redial, and so present its current certificate.
func (s *incomingConn) stopAcceptingCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		s.closing = true
		s.authExpired.Store(true)
		s.writer.sendAsync(newControlFragment(fragmentGoaway, s.lastCallID))
	}
}

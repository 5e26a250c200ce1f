package tcp

import (
	"crypto/x509"
	"errors"
	"time"
)

// expiryGrace is how long calls that were accepted before a connection expired may still run.
const expiryGrace = 30 * time.Second

var errExpired = errors.New("the connection or the peer's certificate has expired")

// validUntil returns the time at which the last of the verified chains expires.
func validUntil(chains [][]*x509.Certificate) (latest time.Time) {
	for _, chain := range chains {
		end := chain[0].NotAfter
		for _, c := range chain {
			if c.NotAfter.Before(end) {
				end = c.NotAfter
			}
		}
		if end.After(latest) {
			latest = end
		}
	}
	return latest
}

// expireAt arranges that the connection accepts no request after until, whether or not the peer
// cooperates. The caller must call stop when the connection ends.
func (s *incoming) expireAt(until time.Time) (stop func()) {
	retire := time.AfterFunc(time.Until(until), s.retire)
	cut := time.AfterFunc(time.Until(until)+expiryGrace, func() { _ = s.w.fail(errExpired) })
	return func() {
		retire.Stop()
		cut.Stop()
	}
}

// retire refuses further requests, and lets the accepted ones finish. The peer dials again, and so
// presents its current certificate.
func (s *incoming) retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		s.closing = true
		s.retired.Store(true)
		s.w.post(newSignal(typeGoaway, s.last))
	}
}

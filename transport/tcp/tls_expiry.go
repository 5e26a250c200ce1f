package tcp

import (
	"crypto/x509"
	"errors"
	"time"
)

// certExpiryGracePeriod is how long calls that were accepted before a connection expired may keep
// running.
const certExpiryGracePeriod = 30 * time.Second

var errConnOrCertExpired = errors.New("the connection or the peer's certificate has expired")

// chainsValidUntil returns the expiry time of the longest-lived chain. A chain expires as soon as
// any of its certificates does.
func chainsValidUntil(chains [][]*x509.Certificate) (latest time.Time) {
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

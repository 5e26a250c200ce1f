package tcp

import (
	"crypto/x509"
	"errors"
	"time"
)

// expiryGrace is how long calls that were accepted before a connection expired may keep running.
const expiryGrace = 30 * time.Second

var errExpired = errors.New("the connection or the peer's certificate has expired")

// validUntil returns the expiry time of the longest-lived chain. A chain expires as soon as any of
// its certificates does.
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

// expireAt retires the connection at the given time and closes it expiryGrace later, whether or not
// the peer cooperates. The caller must call stop when the connection ends.
func (s *incomingConn) expireAt(deadline time.Time) (stop func()) {
	retire := time.AfterFunc(time.Until(deadline), s.retire)
	abort := time.AfterFunc(time.Until(deadline)+expiryGrace, func() { _ = s.w.fail(errExpired) })
	return func() {
		retire.Stop()
		abort.Stop()
	}
}

// retire sends a goaway and refuses further requests, but lets accepted ones finish. The peer must
// then redial, and so present its current certificate.
func (s *incomingConn) retire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		s.closing = true
		s.retired.Store(true)
		s.w.sendAsync(newControl(typeGoaway, s.lastID))
	}
}

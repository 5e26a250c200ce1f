package tcp

import (
	"crypto/tls"
	"fmt"
	"time"

	"github.com/samsalog/samsa/transport"
)

// certificateCheckInterval is how often a node checks its own certificate.
const certificateCheckInterval = time.Minute

// A renewalMonitor gives early warning that the node's certificate has not been renewed, or has
// been replaced by an invalid one. Connections last for hours, so the next handshake might not
// reveal the problem until much later.
type renewalMonitor struct {
	id   identity
	addr transport.Addr // the broker's address; empty for a client

	lastError       string        // text of the last logged error; empty if the certificate is valid
	warnedRemaining time.Duration // remaining validity at the last expiry warning; zero if none was logged
}

// watchCertificate starts a goroutine that checks the node's certificate periodically until the
// node closes. It does nothing if TLS is disabled.
func (n *node) watchCertificate() {
	if n.tcp.cfg.TLS == nil {
		return
	}
	n.wg.Go(func() {
		r := renewalMonitor{id: n.tcp.identity, addr: n.addr}
		tick := time.NewTicker(certificateCheckInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				r.check(time.Now())
			case <-n.ctx.Done():
				return
			}
		}
	})
}

// check validates the current certificate, and logs an error unless it repeats the previous one. It
// also warns of expiry when a fifth of the validity period remains, and again each time the
// remaining time halves.
func (r *renewalMonitor) check(now time.Time) {
	var cfg *tls.Config
	err := r.id.selfCheck(r.addr, func() (_ *tls.Config, err error) {
		cfg, err = r.id.baseConfig() // baseConfig logs reload failures itself
		return cfg, err
	})
	if err != nil {
		if r.lastError != err.Error() {
			r.id.logger.Error("TLS certificate renewal failed", "error", err)
		}
		r.lastError = err.Error()
		return
	}
	r.lastError = ""
	leaf, err := leafOf(cfg)
	if leaf == nil || err != nil {
		return
	}
	left := leaf.NotAfter.Sub(now)
	switch {
	case left > leaf.NotAfter.Sub(leaf.NotBefore)/5:
		r.warnedRemaining = 0
	case r.warnedRemaining == 0 || left <= r.warnedRemaining/2:
		r.warnedRemaining = max(left, 1)
		r.id.logger.Error("TLS certificate renewal failed", "error",
			fmt.Errorf("the certificate of %s has not been renewed, and expires at %s", firstName(leaf), leaf.NotAfter.Format(time.RFC3339)))
	}
}

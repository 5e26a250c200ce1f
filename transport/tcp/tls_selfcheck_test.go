package tcp

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// An operator learns of a certificate that was replaced by a wrong one, or not at all, while all connections
// still work.
func TestForgottenRenewalIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it begins at midnight on 1 January 2000
		ours := newAuthority(t)
		const brokers = "brokers.test"
		life := func(d time.Duration) func(*x509.Certificate) {
			return func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Now(), time.Now().Add(d) }
		}
		ours.cert.NotAfter = time.Now().AddDate(1, 0, 0) // it outlives the test
		var own atomic.Pointer[tls.Certificate]
		var failure atomic.Pointer[error]
		use := func(c tls.Certificate) { own.Store(&c) }
		use(ours.named(brokers, life(100*time.Minute)))
		var log logged
		tr := new(memory).newTCP(t, Config{BrokerName: brokers, Logger: slog.New(slog.NewTextHandler(&log, nil)), TLS: func() (*tls.Config, error) {
			cfg := &tls.Config{Certificates: []tls.Certificate{*own.Load()}, RootCAs: ours.pool()}
			if err := failure.Swap(nil); err != nil {
				return cfg, *err
			}
			return cfg, nil
		}})
		joinAt(t, tr, "b:1", echo)
		lines := func(after time.Duration) string {
			time.Sleep(after)
			log.mu.Lock()
			defer log.mu.Unlock()
			said := log.Builder.String()
			log.Builder.Reset()
			return said
		}
		require.Empty(t, lines(79*time.Minute))
		require.Contains(t, lines(2*time.Minute), "not been renewed")
		require.Empty(t, lines(8*time.Minute))
		require.Contains(t, lines(2*time.Minute), "not been renewed")

		use(ours.named("billing", life(100*time.Minute)))
		require.Equal(t, 1, strings.Count(lines(10*time.Minute), "does not have Config.BrokerName"))
		use(ours.named(brokers, life(100*time.Minute)))
		require.Empty(t, lines(10*time.Minute))
		damaged := errors.New("tls.key is damaged")
		failure.Store(&damaged)
		require.Contains(t, lines(2*time.Minute), "tls.key is damaged")
	})
}

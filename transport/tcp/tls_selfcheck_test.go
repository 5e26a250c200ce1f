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

// A certificate that is about to expire, or was replaced by an invalid one, must be reported in the
// log while the existing connections still work.
func TestExpiringOrInvalidOwnCertificateIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the fake clock starts at midnight on 1 January 2000
		ca := newTestCA(t)
		const brokers = "brokers.test"
		validFor := func(d time.Duration) func(*x509.Certificate) {
			return func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Now(), time.Now().Add(d) }
		}
		ca.cert.NotAfter = time.Now().AddDate(1, 0, 0) // the CA must outlive the test
		var own atomic.Pointer[tls.Certificate]
		var failure atomic.Pointer[error]
		use := func(c tls.Certificate) { own.Store(&c) }
		use(ca.issue(brokers, validFor(100*time.Minute)))
		var log logBuffer
		tr := new(memNetwork).newTCP(t, Config{BrokerName: brokers, Logger: slog.New(slog.NewTextHandler(&log, nil)), TLS: func() (*tls.Config, error) {
			cfg := &tls.Config{Certificates: []tls.Certificate{*own.Load()}, RootCAs: ca.pool()}
			if err := failure.Swap(nil); err != nil {
				return cfg, *err
			}
			return cfg, nil
		}})
		joinNode(t, tr, "b:1", echo)
		logAfter := func(after time.Duration) string {
			time.Sleep(after)
			log.mu.Lock()
			defer log.mu.Unlock()
			output := log.Builder.String()
			log.Builder.Reset()
			return output
		}
		require.Empty(t, logAfter(79*time.Minute))
		require.Contains(t, logAfter(2*time.Minute), "not been renewed")
		require.Empty(t, logAfter(8*time.Minute))
		require.Contains(t, logAfter(2*time.Minute), "not been renewed")

		use(ca.issue("billing", validFor(100*time.Minute)))
		require.Equal(t, 1, strings.Count(logAfter(10*time.Minute), "does not have Config.BrokerName"))
		use(ca.issue(brokers, validFor(100*time.Minute)))
		require.Empty(t, logAfter(10*time.Minute))
		damaged := errors.New("tls.key is damaged")
		failure.Store(&damaged)
		require.Contains(t, logAfter(2*time.Minute), "tls.key is damaged")
	})
}

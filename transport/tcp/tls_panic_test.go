package tcp

import (
	"crypto/tls"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPanicInTLSCallbackFailsTheConnection(t *testing.T) {
	ca := newTestCA(t)
	dialer := mustNew(t, mutualTLSConfig(ca, ca.issue("client")))
	for want, load := range map[string]func() (*tls.Config, error){
		"panic in tcp.Config.TLS: boom": func() (*tls.Config, error) { panic("boom") },
		"panic in a callback of tls.Config: boom": func() (*tls.Config, error) {
			return &tls.Config{RootCAs: ca.pool(), GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { panic("boom") }}, nil
		},
	} {
		near, far := net.Pipe()
		var dialing sync.WaitGroup
		var dialErr error
		dialing.Go(func() { _, dialErr = dialer.tlsDial(t.Context(), near, "broker:1") })
		_, err := mustNew(t, Config{TLS: load}).tlsAccept(t.Context(), far)
		far.Close()
		dialing.Wait()
		require.ErrorContains(t, err, want)
		require.Error(t, dialErr)
	}
}

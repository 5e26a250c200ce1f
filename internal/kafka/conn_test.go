package kafka

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// newTestConn returns a conn without a socket, so that tests can call handlers directly. Unless cfg
// has a client, it starts a cluster with the topic "a".
func newTestConn(t *testing.T, cfg Config) *conn {
	t.Helper()
	if cfg.Client == nil {
		cfg.Client = samsatest.Start(t, 1).Client()
		require.NoError(t, cfg.Client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	}
	var err error
	cfg.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l, err := Listen(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return &conn{listener: l}
}

// newMutualTLSConfig returns a configuration for both sides, whose certificate expires in a minute.
func newMutualTLSConfig(t *testing.T) *tls.Config {
	public, key, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	template := &x509.Certificate{DNSNames: []string{"shop"}, NotAfter: time.Now().Add(time.Minute)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, ServerName: "shop",
		RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert, SessionTicketsDisabled: true,
	}
}

func TestConnectionEndsWhenClientCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := newMutualTLSConfig(t)
		near, far := net.Pipe()
		defer near.Close()
		l := &Listener{cfg: Config{TLS: cfg, Logger: slog.New(slog.DiscardHandler)}, memory: newMemoryBudget(memoryBudgetBytes)}
		go newConn(l, far).run(t.Context())
		client := tls.Client(near, cfg)
		for _, want := range []error{nil, io.EOF} {
			_, err := client.Write(kmsg.NewRequestFormatter().AppendRequest(nil, new(kmsg.ApiVersionsRequest), 1))
			require.NoError(t, err)
			_, err = client.Read(make([]byte, minPooledBufferBytes))
			require.Equal(t, want, err)
			time.Sleep(2 * time.Minute)
		}
	})
}

func TestNestedNilSlicesInResponseBecomeEmpty(t *testing.T) {
	a := kmsg.NewPtrMetadataResponse()
	a.Topics = make([]kmsg.MetadataResponseTopic, 1)
	a.Topics[0].Partitions = make([]kmsg.MetadataResponseTopicPartition, 1)
	replaceNilSlices(reflect.ValueOf(a))
	require.NotNil(t, a.Brokers)
	require.NotNil(t, a.Topics[0].Partitions[0].OfflineReplicas)
}

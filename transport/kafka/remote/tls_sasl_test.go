package remote

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const password = realkafka.Password

// selfSignedCert returns a PEM-encoded key and certificate for the loopback address, and a pool
// that trusts the certificate.
func selfSignedCert(t *testing.T) (keyAndCert []byte, trusted *x509.CertPool) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	cert := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "kafka"}, NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true,
	}
	signed, err := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	require.NoError(t, err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	keyAndCert = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})
	keyAndCert = append(keyAndCert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})...)
	trusted = x509.NewCertPool()
	require.True(t, trusted.AppendCertsFromPEM(keyAndCert))
	return keyAndCert, trusted
}

func TestClientAuthenticatesWithTLSAndSASLAgainstFakeBroker(t *testing.T) {
	keyAndCert, trusted := selfSignedCert(t)
	pair, err := tls.X509KeyPair(keyAndCert, keyAndCert)
	require.NoError(t, err)
	_, addrs := startFakeKafka(t, kfake.NumBrokers(1), kfake.TLS(&tls.Config{Certificates: []tls.Certificate{pair}}), kfake.EnableSASL(),
		kfake.Superuser("PLAIN", "ann", password), kfake.Superuser("SCRAM-SHA-256", "ann", password), kfake.Superuser("SCRAM-SHA-512", "ann", password))
	testTLSAndSASL(testContext(t), t, addrs, trusted, "EOF") // kfake just closes the connection
}

// testTLSAndSASL authenticates with each SASL mechanism over TLS, configured only through
// Kafka.Options. wrongPassword is the error text expected for a wrong password.
func testTLSAndSASL(ctx context.Context, t *testing.T, addrs []string, trusted *x509.CertPool, wrongPassword string) {
	encrypted := kgo.DialTLSConfig(&tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS12})
	mechanisms := func(pass string) map[string]sasl.Mechanism {
		return map[string]sasl.Mechanism{
			"PLAIN":         plain.Auth{User: "ann", Pass: pass}.AsMechanism(),
			"SCRAM-SHA-256": scram.Auth{User: "ann", Pass: pass}.AsSha256Mechanism(),
			"SCRAM-SHA-512": scram.Auth{User: "ann", Pass: pass}.AsSha512Mechanism(),
		}
	}
	for name, mechanism := range mechanisms(password) {
		client, err := samsa.Dial(ctx, samsa.DialConfig{
			Addrs: addrs, Transport: &Kafka{AcceptWeaker: true, Options: []kgo.Opt{encrypted, kgo.SASL(mechanism)}},
		})
		require.NoError(t, err, name)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name}))
		sendValues(ctx, t, client, name, "a")
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: name, Topics: []string{name}})
		require.NoError(t, err)
		records, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, "a", string(records[0].Value))
		require.NoError(t, consumer.Close())
		require.NoError(t, client.Close())
	}
	// Dial must report why a misconfigured connection failed. It can do so only if an attempt
	// completes before the deadline, so retry with longer timeouts.
	requireDialError := func(want string, options ...kgo.Opt) {
		for timeout := time.Second; ; timeout *= 2 {
			short, cancel := context.WithTimeout(ctx, timeout)
			_, err := samsa.Dial(short, samsa.DialConfig{Addrs: addrs, Transport: &Kafka{AcceptWeaker: true, Options: options}})
			cancel()
			require.Error(t, err)
			if strings.Contains(err.Error(), want) {
				return
			}
			require.Less(t, timeout, 10*time.Second, "want an error containing %q, got: %v", want, err)
		}
	}
	for _, mechanism := range mechanisms("wrong") {
		requireDialError(wrongPassword, encrypted, kgo.SASL(mechanism))
	}
	requireDialError("certificate signed by unknown authority", kgo.DialTLSConfig(&tls.Config{MinVersion: tls.VersionTLS12}))
	requireDialError("plaintext")
}

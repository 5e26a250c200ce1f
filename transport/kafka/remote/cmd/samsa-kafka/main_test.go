package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/backupcmd"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func run(t *testing.T, p backupcmd.Program, line string) (code int, output string) {
	var out, errOut strings.Builder
	code = p.Run(t.Context(), flag.NewFlagSet("", flag.ContinueOnError), strings.Fields(line), cli.Console{Out: &out, Err: &errOut})
	return code, out.String() + errOut.String()
}

// writeCertificate writes the loopback certificate of package httptest, with its key, to a file.
func writeCertificate(t *testing.T, file string) tls.Certificate {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	cert := server.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	require.NoError(t, err)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	require.NoError(t, os.WriteFile(file, both, 0o600))
	return cert
}

func TestCommandsImportFromKafkaWithTLSAndSASL(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("KAFKA_PASSWORD", "secret")
	cert := writeCertificate(t, "cert.pem")
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.EnableSASL(),
		kfake.TLS(&tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert}),
		kfake.Superuser("PLAIN", "ann", "secret"), kfake.Superuser("SCRAM-SHA-256", "bob", "secret"), kfake.Superuser("SCRAM-SHA-512", "cy", "secret"))
	require.NoError(t, err)
	defer kafka.Close()
	tlsConfig, err := (&source{ca: "cert.pem", cert: "cert.pem"}).tlsConfig()
	require.NoError(t, err)
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.DialTLSConfig(tlsConfig), kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism()))
	require.NoError(t, err)
	defer producer.Close()

	for _, login := range []string{"-user ann -sasl plain", "-user bob -sasl SCRAM-SHA-256", "-user cy -xxhash64 orders"} {
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(login)}).FirstErr())
		code, output := run(t, program, "backup once archive -ca cert.pem -cert cert.pem -brokers "+kafka.ListenAddrs()[0]+" "+login)
		require.Zero(t, code, output)
	}
	code, output := run(t, backupcmd.Program{Name: "samsa"}, "backup restore archive -gap none -dir data -adopt")
	require.Zero(t, code, output)

	broker, err := samsa.Open(t.Context(), samsa.Config{Dir: "data"})
	require.NoError(t, err)
	defer broker.Close()
	start, end, err := broker.Client().Topic("orders").Partition(0).Bounds(t.Context())
	require.NoError(t, err)
	require.Equal(t, []samsa.Offset{0, 3}, []samsa.Offset{start, end.Offset})
	info, err := broker.Client().Topic("orders").Info(t.Context())
	require.NoError(t, err)
	require.Equal(t, samsa.XXHash64, info.Config.KeyHash)
}

func TestCommandRejectsInvalidFlagsBeforeConnecting(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("empty.pem", nil, 0o600))
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer kafka.Close()
	for _, c := range []struct{ password, flags, want string }{
		{"", "-brokers=", "which Kafka?"},
		{"", "-user ann", "KAFKA_PASSWORD"},
		{"secret", "-user ann -sasl GSSAPI", "use PLAIN"},
		{"", "-ca missing.pem", "-ca: open missing.pem"},
		{"", "-ca empty.pem", "no certificate"},
		{"", "-key empty.pem", "-key needs -cert"},
		{"", "-cert empty.pem", "-cert and -key"},
	} {
		t.Setenv("KAFKA_PASSWORD", c.password)
		code, output := run(t, program, "once archive -brokers "+kafka.ListenAddrs()[0]+" "+c.flags)
		require.NotZero(t, code)
		require.Contains(t, output, c.want)
	}
	require.NoDirExists(t, "archive")
}

package main

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestDialWithTLSExplainsMisconfiguration(t *testing.T) {
	sample.Heavy(t)
	t.Parallel()
	authority := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	key := signCert(t, authority, authority, nil)
	const name = "broker.rides.internal"
	dir := issueCert(t, name, authority, key)
	file := func(name string) string { return filepath.Join(dir, name) }
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{BrokerName: name, TLS: tcp.Files(file("tls.crt"), file("tls.key"), file("ca.crt"))})

	s := &cliRunner{t: t, addr: addr, addrAsFlag: true}
	operator := issueCert(t, "operator.rides.internal", authority, key)
	require.Contains(t, s.mustRun("status -broker-name "+name+" -tls", operator), "live, controller")
	s.requireExit(1, "if the brokers use TLS, give -tls", "status -timeout 500ms")
	s.requireExit(1, "the certificate there names "+name+", and not 127.0.0.1; give the name of the brokers with -broker-name", "status -timeout 500ms -tls", operator)
	s.requireExit(1, "-tls nowhere needs tls.crt, tls.key and ca.crt: open nowhere", "status -tls nowhere")

	other := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	untrusted := issueCert(t, "operator.rides.internal", other, signCert(t, other, other, nil))
	s.requireExit(1, "another authority has issued the certificate there; check ca.crt", "status -timeout 500ms -broker-name "+name+" -tls", untrusted)
	clusterCA, err := os.ReadFile(file("ca.crt"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(untrusted, "ca.crt"), clusterCA, 0o600))
	s.requireExit(1, "is refused there: ", "status -timeout 500ms -broker-name "+name+" -tls", untrusted)

	_, s.addr = startBroker(t, samsa.Config{}, tcp.Config{})
	s.requireExit(1, "if the brokers use no TLS, leave out -tls", "status -timeout 500ms -broker-name "+name+" -tls", operator)
}

func TestCommandsWithoutAnAddressTryTheLocalBroker(t *testing.T) {
	sample.Heavy(t)
	t.Setenv("SAMSA_ADDR", "")
	broker, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	var out bytes.Buffer
	con := cli.Console{Out: &out, Err: &out, FallbackAddr: addr}
	require.Zero(t, run(t.Context(), []string{"topic", "create", "orders"}, con), &out)
	require.Equal(t, []string{"orders"}, unexported.KnownTopics(broker.Client()))

	require.NoError(t, broker.Close())
	require.Equal(t, 2, run(t.Context(), []string{"status", "-timeout", "1s"}, con), &out)
	require.Contains(t, out.String(), "with -addr, or in SAMSA_ADDR. No samsa serve listens at "+addr)
}

func TestDialShowsProgressWhileNoBrokerResponds(t *testing.T) {
	sample.Heavy(t)
	t.Parallel()
	silent := listen(t)
	defer silent.Close()
	addr := silent.Addr().String()
	var terminal bytes.Buffer
	con := cli.Console{Out: &terminal, Err: &terminal, ProgressInterval: time.Millisecond}
	require.Equal(t, 1, run(t.Context(), []string{"status", "-addr", addr, "-timeout", "2100ms"}, con))
	require.Contains(t, terminal.String(), "no broker answers at "+addr+"; trying for 2.1s")
}

func TestWrongCertificateIsReportedBeforeTheTimeout(t *testing.T) {
	sample.Heavy(t)
	t.Parallel()
	authority := &x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	dir := issueCert(t, "broker.rides.internal", authority, signCert(t, authority, authority, nil))
	file := func(name string) string { return filepath.Join(dir, name) }
	_, addr := startBroker(t, samsa.Config{}, tcp.Config{BrokerName: "broker.rides.internal", TLS: tcp.Files(file("tls.crt"), file("tls.key"), file("ca.crt"))})
	begin := time.Now()
	(&cliRunner{t: t, addr: addr, addrAsFlag: true}).requireExit(1, "give the name of the brokers", "status -timeout 18s -tls", dir)
	require.Less(t, time.Since(begin), 10*time.Second)
}

// issueCert returns a directory with a new certificate, its key, and the certificate of the
// authority.
func issueCert(t *testing.T, name string, authority *x509.Certificate, by *ecdsa.PrivateKey) (dir string) {
	t.Helper()
	cert := &x509.Certificate{DNSNames: []string{name}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	key, err := x509.MarshalPKCS8PrivateKey(signCert(t, cert, authority, by))
	require.NoError(t, err)
	dir = t.TempDir()
	for file, block := range map[string]*pem.Block{
		"ca.crt":  {Type: "CERTIFICATE", Bytes: authority.Raw},
		"tls.crt": {Type: "CERTIFICATE", Bytes: cert.Raw},
		"tls.key": {Type: "PRIVATE KEY", Bytes: key},
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), pem.EncodeToMemory(block), 0o600))
	}
	return dir
}

// signCert signs cert and returns its new private key. If by is nil, the certificate is
// self-signed.
func signCert(t *testing.T, cert, authority *x509.Certificate, by *ecdsa.PrivateKey) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	if by == nil {
		by = key
	}
	cert.NotBefore, cert.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	cert.Raw, err = x509.CreateCertificate(rand.Reader, cert, authority, key.Public(), by)
	require.NoError(t, err)
	return key
}

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/samsalog/samsa/transport/tcp"
)

// The files that writeCertificates creates. Brokers and clients share one certificate, whose file
// begins with the private key.
const (
	authorityFile = "ca.pem"
	identityFile  = "identity.pem"
)

// writeCertificates writes a certificate authority and a certificate for the loopback address to
// dir.
func writeCertificates(dir string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	from, until := time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	ca := &x509.Certificate{NotBefore: from, NotAfter: until, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	ca.Subject.CommonName = "compare authority"
	leaf := &x509.Certificate{
		NotBefore: from, NotAfter: until, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	leaf.Subject.CommonName = "compare"
	caDER, caErr := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	leafDER, leafErr := x509.CreateCertificate(rand.Reader, leaf, ca, key.Public(), caKey)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(caErr, leafErr, keyErr); err != nil {
		return err
	}
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	return errors.Join(
		os.WriteFile(filepath.Join(dir, authorityFile), encode("CERTIFICATE", caDER), 0o600),
		os.WriteFile(filepath.Join(dir, identityFile), append(encode("PRIVATE KEY", keyDER), encode("CERTIFICATE", leafDER)...), 0o600),
	)
}

// samsaTransport returns the TCP transport of a broker or client.
func (s setup) samsaTransport() (*tcp.TCP, error) {
	var cfg tcp.Config
	if s.tls {
		identity := filepath.Join(s.dir, identityFile)
		cfg.TLS = tcp.Files(identity, identity, filepath.Join(s.dir, authorityFile))
	}
	return tcp.New(cfg)
}

// tlsConfig returns a configuration for either side of mutual TLS, or nil if s has no TLS.
func (s setup) tlsConfig() (*tls.Config, error) {
	if !s.tls {
		return nil, nil
	}
	identity := filepath.Join(s.dir, identityFile)
	cert, err := tls.LoadX509KeyPair(identity, identity)
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(filepath.Join(s.dir, authorityFile))
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	return &tls.Config{
		Certificates: []tls.Certificate{cert}, RootCAs: pool, ClientCAs: pool,
		ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13,
	}, nil
}

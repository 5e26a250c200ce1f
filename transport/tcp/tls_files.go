package tcp

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
)

// Files returns a function for [Config.TLS] that reads three PEM files: the certificate of this
// process with its intermediates, its private key, and the authorities that sign the certificates
// of all processes in the cluster.
//
// The function reads the files again, at most once a second, so certificates can be replaced while
// a broker runs. Connections that exist keep the old ones. If the new files are damaged, expired or
// do not belong together, the function returns the last good configuration and, once for each
// cause, an error beside it.
func Files(cert, key, ca string) func() (*tls.Config, error) {
	f := &files{cert: cert, key: key, ca: ca}
	return f.config
}

type files struct {
	cert, key, ca string

	mu     sync.Mutex  // guards all below
	readAt time.Time   // zero: never
	good   *tls.Config // from the last good files; nil: there were none
	err    error       // why the files are not good now
}

func (f *files) config() (*tls.Config, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.readAt.IsZero() && time.Since(f.readAt) < time.Second {
		if f.good != nil {
			return f.good, nil
		}
		return nil, f.err
	}
	before := f.err
	cfg, err := f.read()
	f.readAt, f.err = time.Now(), err
	switch {
	case err == nil:
		f.good = cfg
	case f.good == nil:
		return nil, err
	case before == nil || before.Error() != err.Error():
		return f.good, fmt.Errorf("the last good certificate stays in use: %w", err)
	}
	return f.good, nil
}

// read returns a configuration from the files as they are now.
func (f *files) read() (*tls.Config, error) {
	authorities, _, err := readCertificates(f.ca)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range authorities {
		pool.AddCert(c)
	}
	chain, chainPEM, err := readCertificates(f.cert)
	if err != nil {
		return nil, err
	}
	switch now := time.Now(); {
	case now.After(chain[0].NotAfter):
		return nil, fmt.Errorf("%s: the certificate expired at %s", f.cert, chain[0].NotAfter.Format(time.RFC3339))
	case now.Before(chain[0].NotBefore):
		return nil, fmt.Errorf("%s: the certificate is not valid before %s", f.cert, chain[0].NotBefore.Format(time.RFC3339))
	}
	keyPEM, err := os.ReadFile(f.key)
	if err != nil {
		return nil, err
	}
	if block, _ := pem.Decode(keyPEM); block == nil {
		return nil, fmt.Errorf("%s: the file has no private key in PEM form", f.key)
	}
	pair, err := tls.X509KeyPair(chainPEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%s does not fit %s: %w", f.key, f.cert, err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair}, RootCAs: pool, ClientCAs: pool}, nil
}

// readCertificates returns the certificates of a PEM file, at least one, and its content. It refuses
// a file that is not complete, because package pem skips what it cannot read.
func readCertificates(file string) ([]*x509.Certificate, []byte, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, nil, err
	}
	var found []*x509.Certificate
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: certificate %d is damaged: %w", file, len(found)+1, err)
		}
		found = append(found, c)
	}
	switch begun := bytes.Count(data, []byte("-----BEGIN CERTIFICATE-----")); {
	case begun == 0:
		return nil, nil, errors.New(file + ": the file has no certificate in PEM form")
	case begun != len(found):
		return nil, nil, fmt.Errorf("%s: only %d of %d certificates are complete", file, len(found), begun)
	}
	return found, data, nil
}

package tcp

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRotatedCertificateFilesAreReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, next := newTestCA(t), newTestCA(t)
		dir := t.TempDir()
		path := func(name string) string { return filepath.Join(dir, name) }
		load := Files(path("data/tls.crt"), path("data/tls.key"), path("data/ca.crt"))
		// Kubernetes updates a mounted secret by writing a new directory and swapping a symlink.
		publish := func(version string) {
			require.NoError(t, os.Symlink(version, path("new")))
			require.NoError(t, os.Rename(path("new"), path("data")))
		}
		wantLoaded := func(want tls.Certificate, issuer *testCA) {
			t.Helper()
			cfg, err := load()
			require.NoError(t, err)
			require.Equal(t, want.Certificate, cfg.Certificates[0].Certificate)
			require.True(t, cfg.RootCAs.Equal(issuer.pool()))
			require.True(t, cfg.ClientCAs.Equal(issuer.pool()))
		}

		_, err := load()
		require.ErrorIs(t, err, os.ErrNotExist)
		require.ErrorContains(t, err, "ca.crt")

		first, second := ca.issue("first"), next.issue("second")
		ca.writeFiles(path("1"), first)
		publish("1")
		time.Sleep(time.Second)
		wantLoaded(first, ca)
		next.writeFiles(path("2"), second)
		publish("2")
		wantLoaded(first, ca) // still cached, because the last load was less than a second ago
		time.Sleep(time.Second)
		wantLoaded(second, next)

		// The new key arrives before its certificate. The mismatch is reported only once.
		third := next.issue("third")
		next.writeFiles(path("3"), third)
		require.NoError(t, os.Rename(path("3/tls.crt"), path("late")))
		next.writeFiles(path("4"), second)
		require.NoError(t, os.Rename(path("4/tls.crt"), path("3/tls.crt")))
		publish("3")
		time.Sleep(time.Second)
		cfg, err := load()
		require.ErrorContains(t, err, "the last good certificate stays in use: "+path("data/tls.key")+" does not fit "+path("data/tls.crt"))
		require.Equal(t, second.Certificate, cfg.Certificates[0].Certificate)
		for range 3 {
			time.Sleep(time.Second)
			wantLoaded(second, next)
		}
		require.NoError(t, os.Rename(path("late"), path("3/tls.crt")))
		time.Sleep(time.Second)
		wantLoaded(third, next)

		// Expiry is detected even if the files do not change.
		time.Sleep(time.Hour)
		cfg, err = load()
		require.ErrorContains(t, err, "data/tls.crt: the certificate expired at")
		require.Equal(t, third.Certificate, cfg.Certificates[0].Certificate)
	})
}

func TestCertificateLoadErrorNamesFileAndCause(t *testing.T) {
	ca := newTestCA(t)
	good := ca.issue("a.test")
	for name, tt := range map[string]struct {
		own     tls.Certificate
		corrupt func(path func(string) string) error
		want    string
	}{
		"missing authority": {good, func(path func(string) string) error { return os.Remove(path("ca.crt")) }, "ca.crt: no such file"},
		"missing key":       {good, func(path func(string) string) error { return os.Remove(path("tls.key")) }, "tls.key: no such file"},
		"authority is not PEM": {good, func(path func(string) string) error {
			return os.WriteFile(path("ca.crt"), ca.cert.Raw, 0o600)
		}, "ca.crt: the file has no certificate in PEM form"},
		"key is not PEM": {good, func(path func(string) string) error {
			return os.WriteFile(path("tls.key"), nil, 0o600)
		}, "tls.key: the file has no private key in PEM form"},
		"key in the certificate file": {good, func(path func(string) string) error {
			return os.Rename(path("tls.key"), path("tls.crt"))
		}, "tls.crt: the file has no certificate in PEM form"},
		"truncated authority file": {good, func(path func(string) string) error {
			whole, err := os.ReadFile(path("ca.crt"))
			if err != nil {
				return err
			}
			return os.WriteFile(path("ca.crt"), append(whole, whole[:len(whole)/2]...), 0o600)
		}, "ca.crt: only 1 of 2 certificates are complete"},
		"expired":       {ca.issue("a.test", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }), nil, "tls.crt: the certificate expired at 2"},
		"not yet valid": {ca.issue("a.test", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }), nil, "tls.crt: the certificate is not valid before 2"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path := func(name string) string { return filepath.Join(dir, name) }
			ca.writeFiles(dir, tt.own)
			if tt.corrupt != nil {
				require.NoError(t, tt.corrupt(path))
			}
			load := Files(path("tls.crt"), path("tls.key"), path("ca.crt"))
			for range 2 {
				cfg, err := load()
				require.Nil(t, cfg)
				require.ErrorContains(t, err, dir)
				require.ErrorContains(t, err, tt.want)
			}
		})
	}
}

func TestCertificateFilesAreFoundAfterChdir(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("ca.crt", []byte("no PEM"), 0o600))
	load := Files("tls.crt", "tls.key", "ca.crt")
	t.Chdir(t.TempDir())
	_, err := load()
	require.EqualError(t, err, "ca.crt: the file has no certificate in PEM form")
}

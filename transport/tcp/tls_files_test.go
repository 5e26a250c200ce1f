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

func TestFilesFollowsReplacedSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, next := newAuthority(t), newAuthority(t)
		dir := t.TempDir()
		at := func(name string) string { return filepath.Join(dir, name) }
		load := Files(at("data/tls.crt"), at("data/tls.key"), at("data/ca.crt"))
		// Kubernetes writes a new directory, and replaces the link to it.
		publish := func(version string) {
			require.NoError(t, os.Symlink(version, at("new")))
			require.NoError(t, os.Rename(at("new"), at("data")))
		}
		shows := func(want tls.Certificate, authority *authority) {
			t.Helper()
			cfg, err := load()
			require.NoError(t, err)
			require.Equal(t, want.Certificate, cfg.Certificates[0].Certificate)
			require.True(t, cfg.RootCAs.Equal(authority.pool()))
			require.True(t, cfg.ClientCAs.Equal(authority.pool()))
		}

		_, err := load()
		require.ErrorIs(t, err, os.ErrNotExist)
		require.ErrorContains(t, err, "ca.crt")

		first, second := ours.named("first"), next.named("second")
		ours.write(at("1"), first)
		publish("1")
		time.Sleep(time.Second)
		shows(first, ours)
		next.write(at("2"), second)
		publish("2")
		shows(first, ours) // read less than a second ago
		time.Sleep(time.Second)
		shows(second, next)

		// The key arrives before its certificate. That is said once.
		third := next.named("third")
		next.write(at("3"), third)
		require.NoError(t, os.Rename(at("3/tls.crt"), at("late")))
		next.write(at("4"), second)
		require.NoError(t, os.Rename(at("4/tls.crt"), at("3/tls.crt")))
		publish("3")
		time.Sleep(time.Second)
		cfg, err := load()
		require.ErrorContains(t, err, "the last good certificate stays in use: "+at("data/tls.key")+" does not fit "+at("data/tls.crt"))
		require.Equal(t, second.Certificate, cfg.Certificates[0].Certificate)
		for range 3 {
			time.Sleep(time.Second)
			shows(second, next)
		}
		require.NoError(t, os.Rename(at("late"), at("3/tls.crt")))
		time.Sleep(time.Second)
		shows(third, next)

		// Files that stay as they are expire too.
		time.Sleep(time.Hour)
		cfg, err = load()
		require.ErrorContains(t, err, "data/tls.crt: the certificate expired at")
		require.Equal(t, third.Certificate, cfg.Certificates[0].Certificate)
	})
}

func TestFilesNamesTheFileAndTheCause(t *testing.T) {
	ours := newAuthority(t)
	good := ours.named("a.test")
	for name, tt := range map[string]struct {
		own   tls.Certificate
		spoil func(at func(string) string) error
		want  string
	}{
		"missing authority": {good, func(at func(string) string) error { return os.Remove(at("ca.crt")) }, "ca.crt: no such file"},
		"missing key":       {good, func(at func(string) string) error { return os.Remove(at("tls.key")) }, "tls.key: no such file"},
		"authority is no PEM": {good, func(at func(string) string) error {
			return os.WriteFile(at("ca.crt"), ours.cert.Raw, 0o600)
		}, "ca.crt: the file has no certificate in PEM form"},
		"key is no PEM": {good, func(at func(string) string) error {
			return os.WriteFile(at("tls.key"), nil, 0o600)
		}, "tls.key: the file has no private key in PEM form"},
		"key and certificate changed places": {good, func(at func(string) string) error {
			return os.Rename(at("tls.key"), at("tls.crt"))
		}, "tls.crt: the file has no certificate in PEM form"},
		"half an authority": {good, func(at func(string) string) error {
			whole, err := os.ReadFile(at("ca.crt"))
			if err != nil {
				return err
			}
			return os.WriteFile(at("ca.crt"), append(whole, whole[:len(whole)/2]...), 0o600)
		}, "ca.crt: only 1 of 2 certificates are complete"},
		"expired": {ours.named("a.test", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }), nil, "tls.crt: the certificate expired at 2"},
		"not yet": {ours.named("a.test", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }), nil, "tls.crt: the certificate is not valid before 2"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			at := func(name string) string { return filepath.Join(dir, name) }
			ours.write(dir, tt.own)
			if tt.spoil != nil {
				require.NoError(t, tt.spoil(at))
			}
			load := Files(at("tls.crt"), at("tls.key"), at("ca.crt"))
			for range 2 {
				cfg, err := load()
				require.Nil(t, cfg)
				require.ErrorContains(t, err, dir)
				require.ErrorContains(t, err, tt.want)
			}
		})
	}
}

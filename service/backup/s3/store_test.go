package s3_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/s3"
	"github.com/samsalog/samsa/service/backup/s3/internal/weedtest"
	"github.com/samsalog/samsa/service/backup/storetest"
)

func TestMain(m *testing.M) { weedtest.Main(m) }

// newArchive returns the configuration of an empty archive on the real server.
func newArchive(t testing.TB) s3.Config {
	return s3.Config{
		Endpoint: "http://" + weedtest.Shared(t).Addr, Bucket: weedtest.Bucket, Prefix: "tests/" + rand.Text(),
		AccessKey: weedtest.WriterKey, SecretKey: weedtest.SecretKey,
	}
}

func open(t testing.TB, cfg s3.Config) backup.Store {
	t.Helper()
	store, err := s3.New(cfg)
	require.NoError(t, err)
	return store
}

// forwarder returns a handler that passes requests to the real server.
func forwarder(t *testing.T) http.Handler {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: weedtest.Shared(t).Addr})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	return proxy
}

func serve(t *testing.T, h http.HandlerFunc) (endpoint string) {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return server.URL
}

func list(t *testing.T, store backup.Store, dir string) (names []string, err error) {
	for o, err := range store.List(t.Context(), dir, "") {
		if err != nil {
			return names, err
		}
		names = append(names, o.Name)
	}
	return names, nil
}

// requireAllCallsFail checks that no method takes the failure for a statement about the object.
func requireAllCallsFail(t *testing.T, store backup.Store, text string) map[string]error {
	t.Helper()
	_, readErr := store.Read(t.Context(), "points/1", 0, make([]byte, 1))
	_, listErr := list(t, store, "points")
	errs := map[string]error{
		"Read": readErr, "List": listErr, "Create": store.Create(t.Context(), "points/1", []byte("x")), "Delete": store.Delete(t.Context(), "points/1"),
	}
	for method, err := range errs {
		require.ErrorContains(t, err, text, method)
		require.NotErrorIs(t, err, fs.ErrNotExist, method)
		require.NotErrorIs(t, err, fs.ErrExist, method)
		require.NotContains(t, err.Error(), weedtest.SecretKey)
	}
	return errs
}

func TestStoreConforms(t *testing.T) {
	weedtest.Shared(t)
	t.Parallel() // SeaweedFS makes the losers of a race wait for seconds
	storetest.Run(t, func(t *testing.T) backup.Store { return open(t, newArchive(t)) })
}

func TestStoreVerifiesCertificate(t *testing.T) {
	server := httptest.NewUnstartedServer(forwarder(t))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	cfg := newArchive(t)
	cfg.Endpoint = server.Listener.Addr().String()
	requireAllCallsFail(t, open(t, cfg), "certificate")

	cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	cfg.TLS.RootCAs.AddCert(server.Certificate())
	require.NoError(t, open(t, cfg).Create(t.Context(), "points/1", []byte("x")))
}

func TestStoreReportsServerWithoutTLS(t *testing.T) {
	endpoint := strings.TrimPrefix(serve(t, http.NotFound), "http://")
	store := open(t, s3.Config{Endpoint: endpoint, Bucket: "backups", AccessKey: "key", SecretKey: "secret"})
	requireAllCallsFail(t, store, "begin the endpoint with http://")
}

func TestStoreReportsWrongPassword(t *testing.T) {
	cfg := newArchive(t)
	cfg.SecretKey = "wrong"
	for method, err := range requireAllCallsFail(t, open(t, cfg), "check the credentials") {
		require.ErrorIs(t, err, fs.ErrPermission, method)
	}
}

func TestStoreReportsMissingBucket(t *testing.T) {
	for _, region := range []string{"", "us-east-1"} { // without a region, another request comes first
		cfg := newArchive(t)
		cfg.Bucket, cfg.Region = "missing", region
		errs := requireAllCallsFail(t, open(t, cfg), "s3://missing/")
		require.ErrorContains(t, errs["Read"], "create the bucket")
		require.ErrorContains(t, errs["List"], "create the bucket")
	}
}

func TestStoreReloadsRotatedCredentials(t *testing.T) {
	cfg := newArchive(t)
	cfg.AccessKey, cfg.SecretKey = "", ""
	file := filepath.Join(t.TempDir(), "credentials")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_CONFIG_FILE", file+".missing")
	setSecret := func(secret string) {
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n", weedtest.WriterKey, secret), 0o600))
	}
	setSecret("revoked")
	store := open(t, cfg)
	require.ErrorIs(t, store.Create(t.Context(), "points/1", nil), fs.ErrPermission)
	require.NoError(t, os.Remove(file))
	requireAllCallsFail(t, store, "no such file")
	setSecret(weedtest.SecretKey)
	require.NoError(t, store.Create(t.Context(), "points/1", nil))
}

func TestListSpansPagesAndIgnoresForeignKeys(t *testing.T) {
	cfg := newArchive(t)
	t.Parallel()
	cfg.Prefix += "/a b+ü"
	store := open(t, cfg)
	for _, key := range []string{"/data/0001.bak", "/data/nested/points/1", "-other/data/1"} {
		require.NoError(t, weedtest.Shared(t).Put(t.Context(), cfg.Prefix+key))
	}
	var want []string
	for i := range 1010 { // a page has 1,000 keys
		want = append(want, fmt.Sprintf("data/%04d", i))
		require.NoError(t, store.Create(t.Context(), want[i], nil))
	}
	got, err := list(t, store, "data")
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestCreateDoesNotReportOwnObjectAsExistingAfterLostResponse(t *testing.T) {
	cfg, forward := newArchive(t), forwarder(t)
	var lost atomic.Bool
	cfg.Endpoint = serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && !lost.Swap(true) {
			forward.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	})
	store := open(t, cfg)
	err := store.Create(t.Context(), "points/1", []byte("x"))
	require.True(t, err != nil && !errors.Is(err, fs.ErrExist), "Create = %v, want a network error", err)
	require.ErrorIs(t, store.Create(t.Context(), "points/1", []byte("x")), fs.ErrExist)
}

func BenchmarkStore(b *testing.B) {
	store, data := open(b, newArchive(b)), make([]byte, 8<<20)
	rand.Read(data)
	require.NoError(b, store.Create(b.Context(), "data/read", data))
	b.Run("Create", func(b *testing.B) {
		b.SetBytes(int64(len(data)))
		for i := 0; b.Loop(); i++ {
			require.NoError(b, store.Create(b.Context(), fmt.Sprint("data/", i), data))
		}
	})
	b.Run("Read", func(b *testing.B) {
		b.SetBytes(int64(len(data)))
		for b.Loop() {
			_, err := store.Read(b.Context(), "data/read", 0, data)
			require.NoError(b, err)
		}
	})
}

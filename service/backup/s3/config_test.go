package s3_test

import (
	"crypto/tls"
	"net/http"
	"testing"

	"github.com/samsalog/samsa/service/backup/s3"
	"github.com/stretchr/testify/require"
)

func TestParseURL(t *testing.T) {
	for url, want := range map[string]s3.Config{
		"s3://bucket":      {Bucket: "bucket"},
		"s3://bucket/a/b/": {Bucket: "bucket", Prefix: "a/b"},
		"s3://bucket/a%20b?endpoint=http://host:9000&region=eu-west-1&credentials=role": {
			Bucket: "bucket", Prefix: "a b", Endpoint: "http://host:9000", Region: "eu-west-1", UseRole: true,
		},
	} {
		got, err := s3.ParseURL(url)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for url, want := range map[string]string{
		"bucket/prefix":                  "write s3://bucket/prefix",
		"s3:///prefix":                   "write s3://bucket/prefix",
		"s3://key:hunter2/x@bucket":      "write s3://bucket/prefix",
		"s3://key:hunter2@bucket":        "cannot hold credentials",
		"s3://host:9000/bucket":          "starts with the bucket",
		"s3://bucket?secret=hunter2":     `parameter "secret"`,
		"s3://bucket?credentials=other":  `parameter "credentials"`,
		"s3://bucket?region=a&region=b":  "repeats",
		"s3://bucket?region=a;endpoint=": "invalid URL",
	} {
		_, err := s3.ParseURL(url)
		require.ErrorContains(t, err, want, url)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	for _, c := range []struct {
		cfg  s3.Config
		want string
	}{
		{s3.Config{}, "invalid bucket"},
		{s3.Config{Bucket: "bucket/prefix"}, "invalid bucket"},
		{s3.Config{Bucket: "bucket", Prefix: "a/../b"}, "invalid prefix"},
		{s3.Config{Bucket: "bucket", Endpoint: "host/bucket"}, "invalid endpoint"},
		{s3.Config{Bucket: "bucket", Endpoint: "ftp://host"}, "invalid endpoint"},
		{s3.Config{Bucket: "bucket", Endpoint: "https://key:secret@host"}, "invalid endpoint"},
		{s3.Config{Bucket: "bucket", Endpoint: "http://host", TLS: &tls.Config{}}, "does not use TLS"},
		{s3.Config{Bucket: "bucket", AccessKey: "key"}, "both AccessKey and SecretKey"},
		{s3.Config{Bucket: "bucket", AccessKey: "key", SecretKey: "secret", UseRole: true}, "either"},
		{s3.Config{Bucket: "bucket"}, "no credentials"},
	} {
		_, err := s3.New(c.cfg)
		require.ErrorContains(t, err, c.want)
	}
}

func TestStringIsTheURL(t *testing.T) {
	for _, url := range []string{"s3://bucket", "s3://bucket/a/b%20c", "s3://bucket/a?endpoint=host:9000", "s3://bucket?endpoint=http://host"} {
		cfg, err := s3.ParseURL(url)
		require.NoError(t, err)
		cfg.AccessKey, cfg.SecretKey = "key", "secret"
		require.Equal(t, url, open(t, cfg).String())
	}
}

func TestNewTakesDefaultsFromEnvironment(t *testing.T) {
	headers := make(chan http.Header, 1)
	endpoint := serve(t, func(_ http.ResponseWriter, r *http.Request) { headers <- r.Header })
	t.Setenv("AWS_ENDPOINT_URL", endpoint)
	t.Setenv("AWS_REGION", "eu-west-1")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	_, err := s3.New(s3.Config{Bucket: "bucket"})
	require.ErrorContains(t, err, "set both")

	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_SESSION_TOKEN", "token")
	store := open(t, s3.Config{Bucket: "bucket"})
	require.Equal(t, "s3://bucket?endpoint="+endpoint, store.String()) // before any request, which must not leave this machine
	require.NoError(t, store.Create(t.Context(), "points/1", nil))
	header := <-headers
	require.Regexp(t, `Credential=key/\d+/eu-west-1/`, header.Get("Authorization"))
	require.Equal(t, "token", header.Get("X-Amz-Security-Token"))
}

package main

import (
	"context"
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/s3/internal/weedtest"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { weedtest.Main(m) }

func run(t *testing.T, args ...string) (code int, output string) {
	var out, errOut strings.Builder
	code = program.Run(t.Context(), flag.NewFlagSet("", flag.ContinueOnError), args, cli.Console{Out: &out, Err: &errOut})
	return code, out.String() + errOut.String()
}

// logLines is a log's destination. It drops lines while it is full.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	select {
	case l <- string(p):
	default:
	}
	return len(p), nil
}

func (l logLines) await(ctx context.Context, t *testing.T, text string) {
	for line := ""; !strings.Contains(line, text); {
		select {
		case line = <-l:
		case <-ctx.Done():
			t.Fatalf("the backup did not log %q", text)
		}
	}
}

func TestCommandsRestoreBackupThatOutlivedServerRestart(t *testing.T) {
	server := weedtest.Shared(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	t.Setenv("AWS_ACCESS_KEY_ID", weedtest.WriterKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", weedtest.SecretKey)
	url := "s3://" + weedtest.Bucket + "/" + filepath.Base(filepath.Dir(t.TempDir())) + "?endpoint=http://" + server.Addr
	store, err := openArchive(url)
	require.NoError(t, err)

	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	require.NoError(t, err)
	defer broker.Close()
	require.NoError(t, broker.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	send := func(value string) {
		_, err := producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte(value)})
		require.NoError(t, err)
	}
	send("before")
	_, err = backup.Once(ctx, broker.Client(), store, backup.Config{})
	require.NoError(t, err)

	lines, done := make(logLines, 100), make(chan error, 1)
	runCtx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		done <- backup.Run(runCtx, broker.Client(), store, backup.Config{Interval: 100 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(lines, nil))})
	}()
	server.Kill()
	send("during")
	lines.await(ctx, t, "backup failed")
	require.NoError(t, server.Start())
	lines.await(ctx, t, "backup resumed")
	stop()
	require.NoError(t, <-done)

	data := filepath.Join(t.TempDir(), "data")
	for _, args := range [][]string{
		{"backup", "list", url}, {"backup", "restore", url, "-dir", data, "-adopt"}, {"backup", "once", url, "-dir", data}, {"backup", "verify", url, "-deep"},
	} {
		code, output := run(t, args...)
		require.Zero(t, code, output)
	}
	restored, err := samsa.Open(ctx, samsa.Config{Dir: data})
	require.NoError(t, err)
	defer restored.Close()
	var values []string
	for rec, err := range restored.Client().Topic("orders").Partition(0).Range(ctx, 0, -1) {
		require.NoError(t, err)
		values = append(values, string(rec.Value))
	}
	require.Equal(t, []string{"before", "during"}, values)
}

func TestCommandExplainsInvalidArchive(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	t.Setenv("AWS_ENDPOINT_URL", server.URL) // in case a check lets a URL through
	for archive, want := range map[string]string{
		"s3:/bucket":              "write s3://bucket/prefix",
		"s3://key:hunter2@bucket": "cannot hold credentials",
		"s3://bucket":             "no credentials",
		"gs://bucket":             "gs://",
		filepath.Join(t.TempDir(), "unmounted", "archive"): "mount its volume",
	} {
		code, output := run(t, "list", archive)
		require.NotZero(t, code)
		require.Contains(t, output, want)
		require.NotContains(t, output, "hunter2")
	}
}

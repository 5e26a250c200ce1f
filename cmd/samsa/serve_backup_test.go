package main

import (
	"context"
	"iter"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
	"github.com/stretchr/testify/require"
)

// A pausedStore closes reached at its first listing, and then waits for resume.
type pausedStore struct {
	backup.Store
	once            sync.Once
	reached, resume chan struct{}
}

func (s *pausedStore) List(ctx context.Context, dir, after string) iter.Seq2[backup.Object, error] {
	s.once.Do(func() { close(s.reached) })
	select {
	case <-s.resume:
	case <-ctx.Done():
	}
	return s.Store.List(ctx, dir, after)
}

func TestServeRecoversBeforeItServesClients(t *testing.T) {
	sample.Heavy(t)
	t.Chdir(t.TempDir())
	args := []string{"-dir", "data", "-backup", "backups", "-backup-interval", "1h"}
	b := startServe(t, args...).awaitReady()
	sendOrders(t, b.dial(), "a")
	require.Zero(t, b.stop(), b)
	require.NoError(t, os.RemoveAll("data"))

	store := &pausedStore{Store: backup.Dir("backups"), reached: make(chan struct{}), resume: make(chan struct{})}
	options, _, err := parseServeOptions(strings.Join(slices.Concat(onFreePorts[1:], args), " "))
	require.NoError(t, err)
	options.store = store
	b = startServeFunc(t, func(ctx context.Context, con cli.Console) int {
		con.JSON = true
		return con.ReportError((&server{serveOptions: *options}).run(&invocation{Console: con, interruptCtx: ctx}))
	})
	<-store.reached
	client := b.dial()
	early, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.Error(t, client.CreateTopic(early, samsa.TopicConfig{Name: "orders"}))
	require.Empty(t, unexported.KnownTopics(client))
	requireHTTP(t, 503, "recovery", b.Health+"/ready", nil, nil)
	requireHTTP(t, 200, "ok", b.Health+"/live", nil, nil)
	close(store.resume)
	b.awaitReady()
	require.Greater(t, sendOrders(t, client, "b"), backup.DefaultGap)
	require.Equal(t, []string{"a", "b"}, readValues(t, client, "orders"))
	require.Zero(t, b.stop(), b)
	require.Equal(t, []string{"a", "b"}, archivedOrders(t, "backups"))

	require.NoError(t, os.RemoveAll("data"))
	object := damageNewestData(t)
	b = startServe(t, args...)
	require.Equal(t, 1, b.exitCode(), b)
	require.Contains(t, b.String(), object)
}

package handle_test

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/statetest"
)

var (
	amounts     = samsa.JSON[int]("orders")
	totalsState = samsa.JSON[int]("totals")
)

const statePaused = "state not usable; its handlers are paused"

// withStateFixtures runs a test with and without the brokers' index by key.
func withStateFixtures(t *testing.T, test func(*fixture)) {
	statetest.WithAndWithoutIndex(t, func(t *testing.T, dir string) { test(newFixture(t, dir)) })
}

func addAmount(_ context.Context, amount int, total *int) error {
	*total += amount
	return nil
}

// startState runs a member of cfg.Group or "mail" on "orders" until stop is called or the test ends.
func startState[S any](f *fixture, cfg handle.Config, state samsa.TypedTopic[S], fn func(context.Context, int, *S) error) (stop func()) {
	cfg.Group, cfg.Logger = cmp.Or(cfg.Group, "mail"), slog.New(slog.NewTextHandler(f, nil))
	ctx, cancel := context.WithCancel(f.Context())
	ended := make(chan error, 1)
	go func(client *samsa.Client) { ended <- handle.RunState(ctx, client, cfg, amounts, state, fn) }(f.client)
	stop = sync.OnceFunc(func() { cancel(); require.NoError(f, <-ended) })
	f.Cleanup(stop)
	return stop
}

func (f *fixture) startTotals() (stop func()) {
	return startState(f, handle.Config{}, totalsState, addAmount)
}

func readState[S any](f *fixture, state samsa.TypedTopic[S]) map[string]S {
	table, err := state.OpenTable(f.Context(), f.client)
	require.NoError(f, err)
	defer table.Close()
	values := make(map[string]S)
	for e, err := range table.All() {
		require.NoError(f, err)
		values[e.Key] = e.Value
	}
	return values
}

// requireState compares the state once the handlers are idle.
func (f *fixture) requireState(want map[string]int) {
	f.Helper()
	f.cluster.WaitIdle(f.T)
	require.Equal(f, want, readState(f, totalsState))
}

// produceToEachPartition sends the amount 1 for each key to each partition of "orders".
func (f *fixture) produceToEachPartition(keys ...string) {
	p, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(f, err)
	var recs []samsa.Record
	for _, part := range unexported.KnownPartitions(f.client, "orders") {
		for _, key := range keys {
			recs = append(recs, samsa.Record{Topic: "orders", Partition: part.ID(), Key: []byte(key), Value: []byte("1")})
		}
	}
	_, err = p.SendAll(f.Context(), recs)
	require.NoError(f, errors.Join(err, p.Close()))
}

// holdTransactionOpen writes to "totals" in a transaction that aborts after d.
func (f *fixture) holdTransactionOpen(d time.Duration) {
	transactor, err := f.client.NewTransactor(samsa.TransactorConfig{Timeout: 2 * d})
	require.NoError(f, err)
	go transactor.Do(f.Context(), func(tx *samsa.Tx) error {
		err := errors.Join(tx.Send(samsa.Record{Topic: "totals", Key: []byte("a"), Value: []byte("1000")}), tx.Flush())
		time.Sleep(d)
		return errors.Join(err, errors.New("abort"))
	})
	time.Sleep(time.Second)
}

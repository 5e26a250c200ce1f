package samsatest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/samsatest"
)

// runCopier copies the values of topic "in" to topic "out", exactly once.
func runCopier(ctx context.Context, client *samsa.Client) error {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "copier", Topics: []string{"in"}, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	transactor, err := client.NewTransactor(samsa.TransactorConfig{Consumer: consumer})
	if err != nil {
		return err
	}
	defer transactor.Close()
	for {
		recs, err := consumer.Poll(ctx, 100)
		if err != nil {
			return err
		}
		err = transactor.Do(ctx, func(tx *samsa.Tx) error {
			for i := range recs {
				recs[i].Topic = "out"
			}
			return tx.Send(recs...)
		})
		if err != nil && !errors.Is(err, samsa.ErrAborted) && !errors.Is(err, samsa.ErrOutcomeUnknown) {
			return err
		}
	}
}

func TestWaitIdleFollowsTransactionalService(t *testing.T) {
	onBothClocks(t, func(t *testing.T) {
		c := samsatest.Setup(t, "in", "out")
		var got received
		c.Go(t, func(ctx context.Context) error { return runCopier(ctx, c.Client()) })
		goRead(t, c, runHandler, "sink", "out", got.add)
		c.FailNextSend(t, "out", samsatest.ResponseLost)
		c.FailNextTransaction(t, samsatest.Rejected)
		c.Seed(t, "in", values("a", "b")...)
		c.WaitIdle(t)
		require.ElementsMatch(t, []string{"a", "b"}, got.all())
		require.Equal(t, values("a", "b"), c.Collect(t, "out", 0))
		require.NoError(t, c.WaitLagZero(t.Context(), "copier"))

		c.Redeliver(t, "copier", "in")
		require.Equal(t, values("a", "b", "a", "b"), c.Collect(t, "out", 0))
	})
}

func TestTransactionalServiceCopiesOnceAfterUnknownOutcome(t *testing.T) {
	for _, outcome := range []samsatest.Outcome{samsatest.RequestLost, samsatest.ResponseLost} {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t, "in", "out")
			c.Go(t, func(ctx context.Context) error { return runCopier(ctx, c.Client()) })
			c.FailNextTransaction(t, outcome)
			c.Seed(t, "in", values("a")...)
			c.WaitIdle(t)
			require.Equal(t, values("a"), c.Collect(t, "out", 0))
		})
	}
}

func TestFailNextTransactionFailsOneCommit(t *testing.T) {
	for _, outcome := range outcomes {
		synctest.Test(t, func(t *testing.T) {
			c := samsatest.Setup(t, "out")
			transactor, err := c.Client().NewTransactor(samsa.TransactorConfig{})
			require.NoError(t, err)
			send := func(value string) error {
				return transactor.Do(t.Context(), func(tx *samsa.Tx) error { return tx.Send(samsa.Record{Topic: "out", Value: []byte(value)}) })
			}
			c.FailNextTransaction(t, outcome)
			requireOutcome(t, outcome, send("failed"))
			want := values("after")
			if err := transactor.Resolve(t.Context()); outcome == samsatest.ResponseLost {
				require.NoError(t, err)
				want = values("failed", "after")
			} else {
				require.ErrorIs(t, err, samsa.ErrAborted)
			}
			require.NoError(t, send("after"))
			require.Equal(t, want, c.Collect(t, "out", 0))
		})
	}
}

func TestHelpersWorkInsideATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "out", Compact: true}}})
		var got received
		goRead(t, c, runLoop, "sink", "out", got.add)
		_, err := samsa.JSON[int]("out").OpenTable(t.Context(), c.Client())
		require.NoError(t, err)
		transactor, err := c.Client().NewTransactor(samsa.TransactorConfig{})
		require.NoError(t, err)
		require.NoError(t, transactor.Do(t.Context(), func(tx *samsa.Tx) error {
			require.NoError(t, tx.Send(txtest.Records("out", "1")...))
			c.WaitIdle(t)
			require.Empty(t, got.all())
			require.Empty(t, c.Collect(t, "out", 0))
			return nil
		}))
		c.WaitIdle(t)
		require.Equal(t, []string{"1"}, got.all())
	})
}

func TestFailedWaitNamesOpenTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "out"}}, Timeout: time.Second})
		txtest.Begin(t, c.Client(), samsa.TransactorConfig{ID: "billing", Client: "host-a"}, txtest.Records("out", "a")...)
		const want = `transaction "billing" of client "host-a" is open after \S+, and holds back out/0`
		require.Regexp(t, "timed out after 1s: "+want, failureOf(t, c.WaitIdle))
		require.Regexp(t, "the topic has 0 records\n"+want, failureOf(t, func(t testing.TB) { c.Collect(t, "out", 1) }))
		require.Contains(t, failureOf(t, func(t testing.TB) { c.FailNextTransaction(t, samsatest.Rejected) }), "FailNextTransaction was never triggered")
	})
}

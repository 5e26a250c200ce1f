package health_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
)

var billing = samsa.TransactorConfig{ID: "billing", Client: "host-a", Timeout: 5 * time.Minute}

func TestCheckBlamesTransactionAndNotTheGroupBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startWithOrders(t, 1)
		require.NoError(t, client.Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders"))
		tx := txtest.Begin(t, client, billing, txtest.Records("orders", slices.Repeat([]string{"tea"}, 20)...)...)
		time.Sleep(2 * stallAfter)
		r := check(t, client)
		require.Less(t, time.Since(r.Time), 100*time.Millisecond, "a check does not wait for the transaction")
		require.Equal(t, "billing", r.Transactions[0].ID)
		require.EqualValues(t, 20, r.Groups[0].Lag)

		time.Sleep(blockedAfter - 2*stallAfter)
		p := check(t, client, health.BlockingTransaction).Problems[0]
		require.Equal(t, health.Problem{
			Kind: health.BlockingTransaction, Severity: health.Warning, Topic: "orders", Transaction: "billing", Partitions: []samsa.TopicPartition{{Topic: "orders"}},
			Message: "Transaction billing of client host-a has been open for 30 seconds: it blocks the readers of orders/0.",
			Remedy:  "Check its owner, or run `samsa transaction abort billing`. Otherwise it times out in 4 minutes.",
		}, p)
		require.Equal(t, []health.Problem{p}, health.Check(t.Context(), health.Config{Client: client, BlockedAfter: blockedAfter, SkipGroups: true}).Problems)

		tx.Abort()
		r = check(t, client)
		require.Empty(t, r.Transactions)
		require.Zero(t, r.Groups[0].Lag, "aborted records and markers are no lag")
	})
}

func TestCheckAcceptsOverlappingShortTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startWithOrders(t, 1)
		tx := txtest.Begin(t, client, samsa.TransactorConfig{}, txtest.Records("orders", "tea")...)
		for range 3 {
			time.Sleep(blockedAfter / 2)
			next := txtest.Begin(t, client, samsa.TransactorConfig{}, txtest.Records("orders", "tea")...)
			require.NoError(t, tx.Commit())
			tx = next
			require.Positive(t, check(t, client).Topics[1].Partitions[0].Undecided)
		}
	})
}

func TestCheckReportsTransactionWhoseMarkerIsUndeliverable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders", Replicas: 1}))
		tx := txtest.Begin(t, client, billing, txtest.Records("orders", "tea")...)
		leader, err := cluster.Leader(t.Context(), "orders", 0)
		require.NoError(t, err)
		require.NoError(t, cluster.Kill(leader))
		require.NoError(t, tx.Commit())
		time.Sleep(blockedAfter)
		r := health.Check(t.Context(), health.Config{Client: client, BlockedAfter: blockedAfter})
		i := slices.IndexFunc(r.Problems, func(p health.Problem) bool { return p.Kind == health.BlockingTransaction })
		require.GreaterOrEqual(t, i, 0, "%v", r.Problems)
		require.Regexp(t, `^Transaction billing of client host-a began \d+ seconds ago and is committing, but .* blocks the readers of orders/0\. Fix`, r.Problems[i].String())
		require.ErrorIs(t, client.AbortTransaction(t.Context(), "billing"), samsa.ErrNoOpenTransaction)
	})
}

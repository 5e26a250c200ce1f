package scenario

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestMaxTransactionTimeoutLimitsOnlyNewOwners(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		const day = 24 * time.Hour
		ctx, cancel := context.WithTimeout(f.t.Context(), 10*day)
		defer cancel()
		f.ctx = ctx
		long := samsa.TransactorConfig{Timeout: 9 * day}
		_, err := f.broker.Client().NewTransactor(long)
		require.ErrorContains(f.t, err, "from 1ms to 1h0m0s")
		err = f.transactor(long).Do(ctx, sendBoth("refused"))
		require.ErrorContains(f.t, err, "exceeds the limit of 1h0m0s; lower it, or raise the brokers' Config.MaxTransactionTimeout")
		require.NotErrorIs(f.t, err, samsa.ErrAborted)
		_, err = samsa.Open(ctx, samsa.Config{InMemory: true, MaxTransactionTimeout: time.Minute})
		require.ErrorContains(f.t, err, "MaxTransactionTimeout is 1m0s")

		restartWith := func(limit time.Duration) {
			require.NoError(f.t, f.broker.Close())
			f.brokerCfg.MaxTransactionTimeout = limit
			f.openBroker()
		}
		restartWith(100 * day)
		require.NoError(f.t, f.transactor(long).Do(ctx, sendBoth("long", func() error {
			restartWith(2 * time.Minute)
			time.Sleep(90 * time.Minute) // beyond the expiry of an unused random ID
			return nil
		})))
		require.Equal(f.t, "long", f.values("a"))
	})
}

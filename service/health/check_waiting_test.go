package health_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

// runHandlers runs the handlers of the group "mail" for the given time, and then calls whileRunning.
func runHandlers(t *testing.T, client *samsa.Client, d time.Duration, result error, whileRunning func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(context.Context, samsa.Record) error { return result })
	}()
	defer func() {
		cancel()
		require.NoError(t, <-done)
	}()
	time.Sleep(d)
	whileRunning()
}

func TestCheckReportsOnlyOverdueScheduledRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startWithOrders(t, 1)
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		due := time.Now().Add(5 * stallAfter)
		for _, at := range []time.Time{due, due.Add(24 * time.Hour)} {
			_, err = producer.Send(t.Context(), samsa.Record{Topic: "orders", Headers: []samsa.Header{samsa.NotBefore(at)}})
			require.NoError(t, err)
		}
		requireScheduled := func(n int) {
			g := check(t, client).Groups[0]
			require.Equal(t, n, g.Scheduled)
			require.Zero(t, g.Lag)
		}
		runHandlers(t, client, 2*stallAfter, nil, func() { requireScheduled(2) })
		time.Sleep(time.Until(due) - time.Second)
		requireScheduled(2)

		time.Sleep(stallAfter / 2)
		require.EqualValues(t, 1, check(t, client).Groups[0].Lag)
		time.Sleep(stallAfter)
		require.Contains(t, check(t, client, health.StalledGroup).Problems[0].Message, "the group has no members")
		runHandlers(t, client, 2*stallAfter, nil, func() { requireScheduled(1) })
	})
}

func TestCheckFollowsWaitingRecordsThatHaveExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client := startWithOrders(t, 1)
		send(t, client, "orders", "lamp")
		runHandlers(t, client, time.Second, handle.Later(4*stallAfter, nil), func() {
			_, err := client.Topic("orders").Partition(0).DeleteBefore(t.Context(), -1)
			require.NoError(t, err)
			time.Sleep(2 * stallAfter)
			require.EqualValues(t, 1, check(t, client, health.RetryingGroup).Groups[0].Lag)
		})
		time.Sleep(4 * stallAfter)
		check(t, client, health.StalledGroup)
		runHandlers(t, client, 2*time.Second, nil, func() { require.Zero(t, check(t, client).Groups[0].Lag) })
	})
}

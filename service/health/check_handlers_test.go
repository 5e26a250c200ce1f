package health_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

func TestCheckShowsErrorOfHandlerUntilItsRecordSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, client := startWithOrders(t, 1)
		var fixed atomic.Bool
		cluster.Go(t, func(ctx context.Context) error {
			return handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(ctx context.Context, rec samsa.Record) error {
				switch _, attempt := handle.Current(ctx); {
				case string(rec.Value) == "lamp" && !fixed.Load():
					return errors.New("wrong `password`\n")
				case attempt == 1:
					return errors.New("transient")
				}
				return nil
			})
		})
		send(t, client, "orders", "lamp")
		time.Sleep(3500 * time.Millisecond)
		send(t, client, "orders", "tea")
		time.Sleep(4 * time.Second)
		require.Regexp(t, `Attempt 4 of orders/\d@0 failed with "wrong 'password'\\n"\.$`, check(t, client, health.FailingHandler).Problems[0].Message)
		fixed.Store(true)
		time.Sleep(5 * time.Second)
		check(t, client)
	})
}

func TestCheckReportsHungHandlerWhileOtherKeysProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, client := startWithOrders(t, 1)
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "jobs"}))
		peer, respond := context.WithCancel(t.Context())
		defer respond()
		cluster.Go(t, func(ctx context.Context) error {
			return handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"jobs"}}, func(_ context.Context, rec samsa.Record) error {
				if rec.Offset == 0 {
					<-peer.Done()
				}
				return nil
			})
		})
		kindsAfter := func(d time.Duration) (kinds []health.Kind) {
			send(t, client, "jobs", "job")
			time.Sleep(d)
			for _, p := range health.Check(t.Context(), health.Config{Client: client, StallAfter: 2 * time.Minute}).Problems {
				require.Contains(t, p.Message, "jobs/0@0")
				kinds = append(kinds, p.Kind)
			}
			return kinds
		}
		require.Empty(t, kindsAfter(50*time.Second))
		require.Equal(t, []health.Kind{health.SlowHandler}, kindsAfter(20*time.Second))
		require.Equal(t, []health.Kind{health.HungHandler}, kindsAfter(time.Minute))
		respond()
		require.Empty(t, kindsAfter(5*time.Second))
	})
}

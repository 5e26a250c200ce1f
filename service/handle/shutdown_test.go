package handle_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

// Run stops while records are waiting for retries. The next Run resumes them on the original
// schedule.
func TestRestartPreservesAttemptCountsAndRetryDelays(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("ann 1", "bob 1", "cat 1", "ann 2")
		d := &eventLog{start: time.Now()}
		cfg := handle.Config{Backoff: func(int) time.Duration { return 10500 * time.Millisecond }}
		fn := func(ctx context.Context, rec samsa.Record) error {
			_, attempt := handle.Current(ctx)
			d.add("%s %s, attempt %d", rec.Key, rec.Value, attempt)
			switch {
			case string(rec.Key) == "ann" && attempt < 3:
				return errors.New("mailbox is full")
			case string(rec.Key) == "bob" && time.Since(d.start) < 20*time.Second:
				return handle.Later(29500*time.Millisecond, nil)
			}
			return nil
		}
		runHandlerFor(t, ctx, client, 5*time.Second, cfg, fn)
		require.ElementsMatch(t, []string{"0.0 ann 1, attempt 1", "0.0 bob 1, attempt 1", "0.0 cat 1, attempt 1"}, d.drain())
		runHandlerFor(t, ctx, client, time.Minute, cfg, fn)
		require.ElementsMatch(t, []string{ // delays are stored in whole seconds
			"11.0 ann 1, attempt 2", "21.5 ann 1, attempt 3", "21.5 ann 2, attempt 1", "32.0 ann 2, attempt 2", "42.5 ann 2, attempt 3",
			"30.0 bob 1, attempt 1",
		}, d.drain())
	})
}

func TestShutdownGivesHandlersGracePeriod(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		send("quick 1", "slow 1", "stuck 1")
		began := time.Now()
		run := func(fn handle.Func) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders"}, Grace: 5 * time.Second}, fn)
		}
		released := make(chan struct{})
		err := run(func(ctx context.Context, rec samsa.Record) error {
			switch string(rec.Key) {
			case "quick":
				time.Sleep(4 * time.Second)
			case "slow":
				<-ctx.Done()
				require.Equal(t, 6*time.Second, time.Since(began))
				return ctx.Err()
			case "stuck":
				<-released
			}
			return nil
		})
		require.EqualError(t, err, `handle: group "mail": handlers that ignore the end of their context: 1; their records are handled again`)
		require.Equal(t, 7*time.Second, time.Since(began))
		close(released)

		d := &eventLog{start: time.Now()}
		require.NoError(t, run(func(ctx context.Context, rec samsa.Record) error {
			_, attempt := handle.Current(ctx)
			d.add("%s, attempt %d", rec.Key, attempt)
			return nil
		}))
		require.ElementsMatch(t, []string{"0.0 slow, attempt 1", "0.0 stuck, attempt 1"}, d.drain())
	})
}

// The cluster is down, so nothing can be committed. Run must still return promptly.
func TestShutdownCompletesWhileClusterIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), time.Hour)
		defer stop()
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "orders"})
		require.NoError(t, err)
		ended := make(chan error)
		begun := make(chan struct{})
		go func() {
			ended <- handle.Run(ctx, client, handle.Config{Group: "mail", Topics: []string{"orders"}}, func(context.Context, samsa.Record) error {
				close(begun)
				time.Sleep(5 * time.Second)
				return nil
			})
		}()
		<-begun
		require.NoError(t, cluster.KillAll())
		time.Sleep(time.Minute)
		stop()
		stopped := time.Now()
		require.ErrorContains(t, <-ended, "consumer did not leave group")
		require.LessOrEqual(t, time.Since(stopped), 5*time.Second)
	})
}

package handle_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// Run stops while records are waiting for retries. The next Run resumes them on the original
// schedule.
func TestRestartPreservesAttemptsAndDelays(t *testing.T) {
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
				return handle.Later(30500*time.Millisecond, nil)
			}
			return nil
		}
		runFor(t, ctx, client, 5*time.Second, cfg, fn)
		require.ElementsMatch(t, []string{"0.0 ann 1, attempt 1", "0.0 bob 1, attempt 1", "0.0 cat 1, attempt 1"}, d.drain())
		runFor(t, ctx, client, time.Minute, cfg, fn)
		require.ElementsMatch(t, []string{ // delays are stored in whole seconds
			"11.0 ann 1, attempt 2", "21.5 ann 1, attempt 3", "21.5 ann 2, attempt 1", "32.0 ann 2, attempt 2", "42.5 ann 2, attempt 3",
			"31.0 bob 1, attempt 1",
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

func TestRunReportsInvalidConfigAndClosedClient(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		for text, cfg := range map[string]handle.Config{
			"handle: bad Config: Group is missing\nTopics are missing": {},
			"handle: bad Config: Workers is -1; give 1 or more, or 0 for 16\nAttempts is -2; give 1 or more, 0 for 10, or -1 for no limit": {
				Group: "g", Topics: []string{"t"}, Workers: -1, Attempts: -2},
			"handle: bad Config: Grace is 1m0s, and must be shorter than Consumer.RebalanceTimeout, which is 1m0s": {Group: "g", Topics: []string{"t"}, Grace: time.Minute},
			"handle: bad Config: Consumer has Group or Topics; set them in Config itself":                          {Group: "g", Topics: []string{"t"}, Consumer: samsa.ConsumerConfig{Group: "g"}},
		} {
			require.EqualError(t, handle.Run(ctx, client, cfg, noopHandler), text)
		}
		cfg := handle.Config{Group: "a b", Topics: []string{"orders"}}
		require.ErrorIs(t, handle.Run(ctx, client, cfg, noopHandler), samsa.ErrInvalidTopic)
		require.Error(t, handle.Run(ctx, client, cfg, nil))

		send("ann 1")
		ended := make(chan error)
		begun := make(chan struct{})
		go func() {
			cfg.Group = "mail"
			ended <- handle.Run(ctx, client, cfg, func(context.Context, samsa.Record) error { close(begun); return nil })
		}()
		<-begun
		require.NoError(t, client.Close())
		require.ErrorIs(t, <-ended, samsa.ErrClosed)
	})
}

// During an outage every record fails. Run stops reading, and no record becomes a dead letter.
// Afterwards all records are handled in order.
func TestDownstreamOutagePausesReading(t *testing.T) {
	withCluster(t, func(ctx context.Context, client *samsa.Client, send func(...string)) {
		for n := range 1000 {
			send(fmt.Sprintf("%d %d", n%700, n))
		}
		begun, tried, next := time.Now(), make(map[string]bool), make(map[string]samsa.Offset)
		d := &eventLog{}
		runFor(t, ctx, client, time.Hour/2, handle.Config{}, func(_ context.Context, rec samsa.Record) error {
			d.mu.Lock()
			defer d.mu.Unlock()
			if time.Since(begun) < 10*time.Minute {
				tried[string(rec.Value)] = true
				return errors.New("no connection")
			}
			require.GreaterOrEqual(t, rec.Offset, next[string(rec.Key)])
			next[string(rec.Key)] = rec.Offset + 1
			return nil
		})
		require.GreaterOrEqual(t, len(tried), 150)
		require.Less(t, len(tried), 300)
		require.Len(t, next, 700)
		require.Empty(t, listLetters(t, ctx, client))
	})
}

// One record crashes the process on every attempt, and the service is restarted each time.
func TestCrashingRecordBecomesDeadLetter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Hour)
		defer cancel()
		s := &stressTest{t: t, cluster: samsatest.Start(t, 3)}
		client := s.cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for n := range 50 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "orders", Key: []byte{byte(n % 5)}, Value: []byte{byte(n)}})
			require.NoError(t, err)
		}
		handled := make(map[byte]bool)
		crashes := 0
		for died := true; died; {
			died = false
			m := &member{done: make(chan error, 1)}
			process, end := context.WithCancel(ctx)
			d := &eventLog{}
			go func() {
				cfg := handle.Config{Group: "mail", Topics: []string{"orders"}, Attempts: 2}
				m.done <- handle.Run(process, s.cluster.Broker(1).Client(), cfg, func(_ context.Context, rec samsa.Record) error {
					time.Sleep(time.Millisecond)
					d.mu.Lock()
					defer d.mu.Unlock()
					if rec.Value[0] == 7 && !died {
						died = true
						s.cluster.Isolate(1)
						end()
					}
					if died {
						return handle.Later(time.Hour, nil)
					}
					handled[rec.Value[0]] = true
					return nil
				})
			}()
			select {
			case <-process.Done():
				crashes++
			case <-time.After(10 * time.Minute):
				end()
			}
			<-m.done
			if died {
				require.NoError(t, s.cluster.Kill(1))
				s.cluster.Heal()
				require.NoError(t, s.cluster.Restart(ctx, 1))
			}
		}
		require.Equal(t, 3+2, crashes)
		require.Len(t, handled, 49)
		letters := listLetters(t, ctx, client)
		require.Len(t, letters, 1)
		require.Equal(t, handle.ReasonCrash, letters[0].Reason)
		require.Equal(t, 2, letters[0].Attempts)
		require.Equal(t, []byte{7}, letters[0].Record.Value)
	})
}

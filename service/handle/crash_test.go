package handle_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/require"
)

// One order crashes the process on every attempt, while slower handlers for another topic and
// another group would be running. With Attempts set to 1, a single wrongly counted crash would
// produce a dead letter.
func TestProcessCrashCountsAsAttemptOnlyForRecordThatCausedIt(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "poison")
		f.send("refunds", "healthy")
		crashes := 0
		for crashed := true; crashed; {
			require.Less(f, crashes, 10)
			crash, dead := make(chan struct{}), make(chan struct{})
			fn := func(_ context.Context, rec samsa.Record) error {
				time.Sleep(100 * time.Millisecond)
				if rec.Topic == "orders" {
					close(crash)
					<-dead
				}
				time.Sleep(200 * time.Millisecond)
				return nil
			}
			stopMail := f.startHandlers(handle.Config{Group: "mail", Topics: []string{"orders", "refunds"}, Attempts: 1}, fn)
			stopTax := f.startHandlers(handle.Config{Group: "tax", Topics: []string{"refunds"}, Attempts: 1}, fn)
			select {
			case <-crash:
				crashes++
				require.NoError(f, f.cluster.Kill(1))
				close(dead)
				_, _ = stopMail(), stopTax()
				require.NoError(f, f.cluster.Restart(f.Context(), 1))
			case <-time.After(2 * time.Minute):
				crashed = false
			}
		}
		require.Equal(f, 3+1, crashes)
		f.requireLogged(1, "became a dead letter")
		f.requireLogged(1, "group=mail topic=orders partition=0 offset=0 attempts=1 reason=crash")
	})
}

// One record crashes the process on every attempt, and the service is restarted each time.
func TestCrashingRecordBecomesDeadLetter(t *testing.T) {
	sample.SkipInPlainRun(t)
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
			m := &groupMember{done: make(chan error, 1)}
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
		letters := listDeadLetters(t, ctx, client)
		require.Len(t, letters, 1)
		require.Equal(t, handle.ReasonCrash, letters[0].Reason)
		require.Equal(t, 2, letters[0].Attempts)
		require.Equal(t, []byte{7}, letters[0].Record.Value)
	})
}

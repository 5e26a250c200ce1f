package blackbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/control"
	"github.com/samsalog/samsa/service/jobs"
)

// withBothBackoffs runs a test with retries that wait in memory, and with ones in the wait topic.
func withBothBackoffs(t *testing.T, test func(*fixture)) {
	for _, backoff := range []time.Duration{25 * time.Second, time.Hour} {
		t.Run(backoff.String(), func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				f.config.Backoff = func(int) time.Duration { return backoff }
				test(f)
			})
		})
	}
}

func TestCancelLetsTheKeyProceedInOrder(t *testing.T) {
	sample.Heavy(t)
	withBothBackoffs(t, func(f *fixture) {
		f.send("a fail", "a one", "a two", "a three", "a later 1h")
		f.start()
		for _, value := range []string{"two", "later", "fail"} {
			ref := f.job(value).Ref
			require.True(f, f.cancel(ref))
			f.requireUnknown(ref)
		}
		f.cluster.WaitIdle(f)
		time.Sleep(365 * 24 * time.Hour)
		require.Equal(f, []string{"fail", "one", "three"}, f.takeCalls())
		require.Zero(f, f.count())

		f.send("a fail") // the control topic has expired meanwhile
		settle()
		require.True(f, f.cancel(f.job("fail").Ref))
	})
}

func TestRunNowKeepsKeyOrder(t *testing.T) {
	withBothBackoffs(t, func(f *fixture) {
		f.send("a fail", "a behind", "a laterA 1h", "b laterB 1h")
		f.start()
		f.takeCalls()
		for _, value := range []string{"behind", "laterA", "laterB", "fail"} {
			require.True(f, f.runNow(f.job(value).Ref))
		}
		settle()
		require.ElementsMatch(f, []string{"laterB", "fail"}, f.takeCalls())
		require.Equal(f, []string{"retrying fail 2 failure 2", "waiting behind 0", "waiting laterA 0"}, f.summary(jobs.Query{}))
	})
}

func TestCanceledJobsStayCanceledAfterCrash(t *testing.T) {
	for _, value := range []string{"fail", "stuck", "later"} {
		withBothBackoffs(t, func(f *fixture) {
			f.send(map[string]string{"fail": "a fail", "stuck": "a stuck", "later": "a later 1h"}[value])
			ended := make(chan error)
			ctx, stop := context.WithCancel(f.Context())
			go func(client *samsa.Client) {
				ended <- handle.Run(ctx, client, f.config, func(context.Context, samsa.Record) error {
					if value == "stuck" {
						<-ctx.Done()
					}
					return errors.New("failed")
				})
			}(f.cluster.Broker(1).Client())
			settle()
			require.Equal(f, value != "stuck", f.cancel(f.job(value).Ref))
			require.NoError(f, f.cluster.PowerFail(1))
			stop()
			<-ended
			require.NoError(f, f.cluster.Restart(f.Context(), 1))
			f.send("a next")
			f.start()
			time.Sleep(2 * time.Hour)
			require.Equal(f, []string{"next"}, f.takeCalls())
		})
	}
}

func TestCancelOfRunningJobDiscardsItsOutput(t *testing.T) {
	for _, batches := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			f.send("a hang", "b other", "a next")
			fn := func(ctx context.Context, recs []samsa.Record) (err error) {
				for _, rec := range recs {
					err = errors.Join(err, handle.Send(ctx, samsa.Record{Topic: "out", Value: rec.Value}))
				}
				_ = f.handle(ctx, recs[0]) // the call succeeds despite its cancellation
				return err
			}
			if batches {
				f.cluster.Go(f, func(ctx context.Context) error { return handle.RunBatch(ctx, f.client, f.config, fn) })
				settle()
			} else {
				f.config.Timeout = time.Hour
				f.startWith(func(ctx context.Context, rec samsa.Record) error { return fn(ctx, []samsa.Record{rec}) })
			}
			require.False(f, f.runNow(f.job("hang").Ref))
			require.False(f, f.cancel(f.job("hang").Ref))
			settle()
			var output []string
			for _, rec := range f.records("out") {
				output = append(output, string(rec.Value))
			}
			require.ElementsMatch(f, []string{"other", "next"}, output)
			require.Zero(f, f.count())
		})
	}
}

func TestCancelOfRunningJobDiscardsItsState(t *testing.T) {
	withFixture(t, func(f *fixture) {
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "totals", Compact: true}))
		f.config.Timeout = time.Hour
		f.send("a 1", "a 10", "a 100")
		totals := make(chan int, 3)
		f.cluster.Go(f, func(ctx context.Context) error {
			return handle.RunState(ctx, f.client, f.config, samsa.JSON[int]("orders"), samsa.JSON[int]("totals"), func(ctx context.Context, n int, total *int) error {
				if *total += n; n == 10 {
					<-ctx.Done()
				}
				totals <- *total
				return nil
			})
		})
		settle()
		require.False(f, f.cancel(f.job("10").Ref))
		f.cluster.WaitIdle(f)
		require.Equal(f, []int{1, 11, 101}, []int{<-totals, <-totals, <-totals})
	})
}

func TestCancelInterruptsOnlyItsJob(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.config.Attempts, f.config.Timeout = 1, time.Hour
		f.send("a hang1", "b hang2", "a hang3")
		f.start()
		require.False(f, f.cancel(f.job("hang1").Ref))
		settle()
		require.Equal(f, []string{"running hang2 0", "running hang3 0"}, f.summary(jobs.Query{}))
		require.Len(f, f.takeCalls(), 3)
	})
}

func TestCancelFollowsPartitionsThroughRebalances(t *testing.T) {
	withFixture(t, func(f *fixture) {
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 4))
		for i := range 12 {
			f.send(fmt.Sprint(i, " fail"))
		}
		f.start()
		for i, j := range f.list(jobs.Query{}) {
			if i%4 == 0 {
				f.cluster.Go(f, func(ctx context.Context) error { return handle.Run(ctx, f.client, f.config, f.handle) })
			}
			require.True(f, f.cancel(j.Ref))
		}
		time.Sleep(2 * time.Hour)
		require.Len(f, f.takeCalls(), 12)
	})
}

func TestDeadLetterIsSentBackOrDroppedOnce(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a dead1", "b dead2")
		f.start()()
		first, second := f.job("dead1").Ref, f.job("dead2").Ref
		require.True(f, f.runNow(first))
		require.True(f, f.cancel(second))
		f.requireUnknown(first)
		f.requireUnknown(second)
		f.startWith(func(context.Context, samsa.Record) error { return errors.New("again") })
		require.Equal(f, []string{"retrying dead1 1 again"}, f.summary(jobs.Query{Topic: "orders"}))
		require.True(f, f.cancel(f.job("dead1").Ref))
		require.Zero(f, f.count())
	})
}

func TestByIDFindsJobBeforeAndAfterDelivery(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.start()
		send := f.scheduler()
		send("never / ü", time.Hour)
		send("fail", time.Hour)
		send("dead", 0)
		require.True(f, f.cancel(jobs.ByID("orders", "never / ü")))
		require.True(f, f.runNow(jobs.ByID("", "fail")))
		settle()
		require.Equal(f, []string{"retrying fail 1 failure 1"}, f.summary(jobs.Query{ID: "fail"}))
		send("fail2", 0)
		time.Sleep(time.Millisecond) // no commit lists it yet
		for _, id := range []string{"fail2", "fail", "dead"} {
			require.True(f, f.cancel(jobs.ByID("orders", id)), id)
		}
		f.requireUnknown(jobs.ByID("orders", "fail"))
		f.requireUnknown("scheduled:orders/unknown")
		_, err := jobs.Cancel(f.Context(), f.client, "mail", jobs.ByID("", "a b"))
		require.ErrorIs(f, err, jobs.ErrUnknownJob)
		require.EqualError(f, err, `jobs: group "mail": job "a b": no such unfinished job`)
		time.Sleep(2 * time.Hour)
		require.ElementsMatch(f, []string{"dead", "fail", "fail2"}, f.takeCalls())
		require.Zero(f, f.count())
	})
}

func TestCancelFailsAtOnceWithoutCapableMember(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail")
		f.start()()
		ref := f.job("fail").Ref
		requireError := func(want error) {
			began := time.Now()
			_, err := jobs.Cancel(f.Context(), f.client, "mail", ref)
			require.ErrorIs(f, err, want)
			require.Less(f, time.Since(began), time.Second)
		}
		requireError(jobs.ErrNoHandler)
		old, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Manual: true})
		require.NoError(f, err)
		defer old.Close()
		_, err = old.Poll(f.Context(), 1)
		require.NoError(f, err)
		requireError(samsa.ErrUnsupported)
		require.NotContains(f, unexported.KnownTopics(f.client), topics.ControlTopic("mail"))
	})
}

func TestCancelWithoutCommitIsNotInTime(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail")
		f.startWith(func(ctx context.Context, rec samsa.Record) error {
			return errors.Join(f.handle(ctx, rec), handle.Send(ctx, samsa.Record{Topic: "out"}))
		})
		f.denied.Store("write out", true) // the position waits for this output
		defer f.denied.Clear()
		f.send("b ok")
		settle()
		_, err := jobs.Cancel(f.Context(), f.client, "mail", f.job("fail").Ref)
		require.ErrorIs(f, err, samsa.ErrOutcomeUnknown)
	})
}

func TestLateOrRestoredRequestHasNoEffect(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail")
		stop := f.start()
		require.True(f, f.runNow(f.job("fail").Ref))
		topic := topics.ControlTopic("mail")
		request := control.Parse(f.records(topic)[2].Value)
		repeat := func() []string {
			f.takeCalls()
			f.produce(samsa.Record{Topic: topic, Value: []byte("foreign")}, request.Record(topic))
			settle()
			return f.takeCalls()
		}
		settle()
		require.Len(f, repeat(), 1, "it is still valid")
		time.Sleep(control.Timeout)
		require.Empty(f, repeat())
		stop()
		f.start()
		require.Empty(f, repeat())

		require.NoError(f, f.client.DeleteTopic(f.Context(), topic))
		require.True(f, f.cancel(f.job("fail").Ref))
	})
}

func TestRefDoesNotApplyToRecreatedTopic(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail1")
		f.start()
		ref := f.job("fail1").Ref
		require.NoError(f, f.client.DeleteTopic(f.Context(), "orders"))
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "orders"}))
		f.send("a fail2")
		settle()
		f.requireUnknown(ref)
		require.Equal(f, []string{"retrying fail2 1 failure 1"}, f.summary(jobs.Query{}))
	})
}

// Without a Timeout, a context outlives its call, and programs may use it for background work.
func TestCancelSparesContextsOfEarlierCalls(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a first", "a slow")
		contexts := make(chan context.Context, 3)
		stop := f.startWith(func(ctx context.Context, rec samsa.Record) error {
			if contexts <- ctx; string(rec.Value) == "first" {
				return nil
			}
			time.Sleep(time.Minute)
			return errors.New("failed")
		})
		kept := <-contexts
		require.False(f, f.cancel(f.job("slow").Ref))
		time.Sleep(2 * time.Hour)
		require.NoError(f, kept.Err())
		require.Len(f, contexts, 1, "the canceled job gets no retry")
		stop()
		require.Error(f, kept.Err())
	})
}

func TestRunNowKeepsKeyOrderAfterRestart(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a fail", "a later 24h")
		stop := f.start()
		require.True(f, f.runNow(f.job("later").Ref))
		stop()
		f.start()
		require.Equal(f, []string{"fail"}, f.takeCalls())
		require.True(f, f.cancel(f.job("fail").Ref))
		settle()
		require.Equal(f, []string{"later"}, f.takeCalls())
	})
}

func TestChangeOfJobInBacklogIsUnsupported(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.config.Workers = 1
		f.produce(slices.Repeat([]samsa.Record{{Topic: "orders", Value: []byte("slow")}}, 1000)...)
		f.scheduler()("last", 0)
		f.startWith(func(ctx context.Context, rec samsa.Record) error {
			time.Sleep(100 * time.Millisecond)
			return f.handle(ctx, rec)
		})
		listed := f.list(jobs.Query{ID: "last"})
		require.Len(f, listed, 1)
		for _, change := range []func(context.Context, *samsa.Client, string, string) (bool, error){jobs.Cancel, jobs.RunNow} {
			for _, ref := range []string{jobs.ByID("orders", "last"), listed[0].Ref, listed[0].Name} {
				inTime, err := change(f.Context(), f.client, "mail", ref)
				require.ErrorIs(f, err, samsa.ErrUnsupported)
				require.ErrorContains(f, err, "backlog")
				require.False(f, inTime)
			}
		}
		time.Sleep(2 * time.Minute)
		require.Contains(f, f.takeCalls(), "last")
	})
}

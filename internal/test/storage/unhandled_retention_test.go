package storage

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
)

func TestDefaultRetentionWaitsForStoppedHandler(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		stop := f.start(f.mail(invoices))
		f.send(invoices, 1, 2)
		time.Sleep(time.Minute)
		stop()
		time.Sleep(day)
		f.send(invoices, 3, 4, 5)

		time.Sleep(week - time.Hour)
		require.Equal(f, 3, f.stored(invoices), "the handled records expire")
		require.Empty(f, f.holds(), "no record is overdue yet")

		time.Sleep(3 * day)
		require.Equal(f, 3, f.stored(invoices))
		holds := f.holds()
		require.Len(f, holds, 1)
		require.Equal(f, "mail", holds[0].Group)
		require.Regexp(f, `Group mail has not handled \d{3} B of records in invoices/\d`, holds[0].Message)
		require.Contains(f, holds[0].Remedy, "samsa group delete mail")

		f.runBriefly(f.mail(invoices))
		f.requireHandled(1, 2, 3, 4, 5)
		time.Sleep(2 * time.Minute)
		require.Zero(f, f.stored(invoices))
		require.Empty(f, f.holds())
	})
}

func TestDefaultRetentionWaitsForHandlerThatNeverGotARecord(t *testing.T) {
	for name, register := range map[string]func(*unhandledFixture, *service.App){
		"handler": func(f *unhandledFixture, app *service.App) { f.mail(invoices)(app) },
		"process": func(f *unhandledFixture, app *service.App) {
			process := service.NewProcess(app, "mail", service.JSONState[int]("sums"))
			service.On(process, invoices, func(int) string { return "key" }, func(ctx context.Context, n int, _ *int) error { return f.handle(ctx, n) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			runUnhandled(t, 1, func(f *unhandledFixture) {
				f.runBriefly(func(app *service.App) { register(f, app) })
				f.send(invoices, 1, 2)
				require.NoError(f, f.cluster.Kill(1))
				require.NoError(f, f.cluster.Restart(f.Context(), 1))
				time.Sleep(10 * day)
				f.runBriefly(func(app *service.App) { register(f, app) })
				f.requireHandled(1, 2)
			})
		})
	}
}

func TestDeletingTheGroupFreesHeldRecords(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		f.runBriefly(f.mail(invoices))
		f.send(invoices, 1)
		time.Sleep(9 * day)
		require.Equal(f, 1, f.stored(invoices))
		require.NoError(f, f.client.Group("mail").Delete(f.Context()))
		time.Sleep(2 * time.Minute)
		require.Zero(f, f.stored(invoices))
		require.Empty(f, f.holds())
	})
}

func TestChosenLimitsDoNotWaitForHandlers(t *testing.T) {
	for name, cfg := range map[string]samsa.TopicConfig{
		"shorter Retention":   {Retention: week - time.Millisecond},
		"the default's value": {Retention: week},
		"longer Retention":    {Retention: week + time.Millisecond},
		"RetentionBytes":      {RetentionBytes: 1, SegmentBytes: 1 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			runUnhandled(t, 1, func(f *unhandledFixture) {
				f.runBriefly(f.mail(invoices.With(cfg)))
				f.send(invoices, make([]int, 100)...)
				time.Sleep(9 * day)
				require.Less(f, f.stored(invoices), 20)
			})
		})
	}
}

func TestFormerInputIsHeldUntilItsOffsetsAreDeletedAndFormerNameHoldsNothing(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		stop := f.start(f.mail(invoices.With(samsa.TopicConfig{Partitions: 1})))
		f.send(invoices, 1)
		time.Sleep(time.Minute)
		stop()
		f.runBriefly(f.mail(receipts))
		f.send(invoices, 2)
		time.Sleep(9 * day)
		stop = f.start(f.mail(receipts))
		require.Equal(f, 2, f.stored(invoices), "both are in one segment")
		require.Contains(f, f.holds()[0].Remedy, "`samsa group delete-offsets mail invoices`")
		deletion := samsa.Position{Topic: "invoices", Offset: -1}
		require.NoError(f, f.client.Group("mail").Commit(f.Context(), deletion))
		stop()
		f.send(receipts, 3)
		time.Sleep(9 * day)
		require.Zero(f, f.stored(invoices))
		require.Equal(f, 1, f.stored(receipts))

		f.runBriefly(func(app *service.App) {
			service.Handle(app, "email", receipts, f.handle, func(c *handle.Config) { c.FormerGroup = "mail" })
		})
		f.requireHandled(1, 3)
		time.Sleep(2 * time.Minute)
		require.Zero(f, f.stored(receipts))
	})
}

func TestPlainConsumersHoldNothing(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		f.runBriefly(f.mail(invoices)) // its topics stay
		for _, group := range []string{"mail", "audit"} {
			consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{"invoices"}})
			require.NoError(f, err)
			f.send(invoices, 1)
			recs, err := consumer.Poll(f.Context(), 1)
			require.NoError(f, err)
			require.NoError(f, consumer.Commit(f.Context(), recs...))
			require.NoError(f, consumer.Close())
			time.Sleep(time.Minute)
		}
		f.send(invoices, 2)
		time.Sleep(9 * day)
		require.Zero(f, f.stored(invoices))
	})
}

func TestJobInWaitTopicHoldsNothingAndStillRuns(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		var postponed atomic.Bool
		register := func(app *service.App) {
			service.Handle(app, "mail", invoices, func(ctx context.Context, n int) error {
				if !postponed.Swap(true) {
					return handle.Later(10*day, errors.New("not yet"))
				}
				return f.handle(ctx, n)
			})
		}
		stop := f.start(register)
		f.send(invoices, 1)
		time.Sleep(5 * time.Minute)
		stop()
		time.Sleep(11 * day)
		require.Zero(f, f.stored(invoices))
		require.Empty(f, f.holds())
		f.runBriefly(register)
		f.requireHandled(1)
	})
}

func TestMarkersAndAbortedRecordsHoldNothing(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		stop := f.start(f.mail(invoices))
		f.send(invoices, 1)
		time.Sleep(time.Minute)
		stop()
		transactor, err := f.client.NewTransactor(samsa.TransactorConfig{})
		require.NoError(f, err)
		abort := errors.New("abort")
		require.ErrorIs(f, transactor.Do(f.Context(), func(tx *samsa.Tx) error {
			err := tx.Send(samsa.Record{Topic: "invoices", Key: []byte("key"), Value: []byte("2")})
			return errors.Join(err, tx.Flush(), abort)
		}), abort)
		require.Equal(f, 3, f.stored(invoices))
		time.Sleep(9 * day)
		require.Zero(f, f.stored(invoices))
	})
}

func TestRecordsBeforeStartLatestHoldNothing(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		require.NoError(f, f.client.EnsureTopic(f.Context(), samsa.TopicConfig{Name: "invoices"}))
		f.send(invoices, 1)
		time.Sleep(day)
		register := f.mail(invoices, func(c *handle.Config) { c.Consumer.Start = samsa.StartLatest })
		f.runBriefly(register)
		f.send(invoices, 2)
		time.Sleep(9 * day)
		require.Equal(f, 1, f.stored(invoices))
		f.runBriefly(register)
		f.requireHandled(2)
	})
}

func TestCommitBeyondTheEndHoldsAllRecords(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		f.runBriefly(f.mail(invoices.With(samsa.TopicConfig{Partitions: 1})))
		f.send(invoices, 1, 2)
		commit := func(offset samsa.Offset) {
			position := samsa.Position{Topic: "invoices", Offset: offset}
			require.NoError(f, f.client.Group("mail").Commit(f.Context(), position))
		}
		commit(3)
		time.Sleep(9 * day)
		require.Equal(f, 2, f.stored(invoices))
		commit(2)
		time.Sleep(2 * time.Minute)
		require.Zero(f, f.stored(invoices))
	})
}

func TestSlowestOfSeveralGroupsHoldsTheRecords(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		group := func(name string) func(*service.App) {
			return func(app *service.App) { service.Handle(app, name, invoices, f.handle) }
		}
		for n, name := range []string{"mail", "audit", "stats"} {
			f.runBriefly(group(name))
			if name == "mail" {
				f.runBriefly(group("print"))
			}
			f.send(invoices, n)
			time.Sleep(day)
		}
		time.Sleep(9 * day)
		for i, name := range []string{"mail", "print", "audit", "stats"} {
			require.Equal(f, []int{3, 3, 2, 1}[i], f.stored(invoices))
			require.Equal(f, name, f.holds()[0].Group)
			require.NoError(f, f.client.Group(name).Delete(f.Context()))
			time.Sleep(2 * time.Minute)
		}
	})
}

func TestPausedGroupKeepsItsRecordsWithoutAnExpiryWarning(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		f.runBriefly(f.mail(invoices))
		require.NoError(f, jobs.Pause(f.Context(), f.client, "mail"))
		f.send(invoices, 1)
		time.Sleep(9 * day)
		require.Equal(f, 1, f.stored(invoices))
		for _, p := range health.Check(f.Context(), health.Config{Client: f.client}).Problems {
			require.NotEqual(f, health.PauseExpiring, p.Kind)
		}
	})
}

func TestRunCleanupSparesUnhandledRecords(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		stop := f.start(f.mail(invoices))
		f.send(invoices, 1, 2)
		time.Sleep(time.Minute)
		stop()
		f.send(invoices, 3)
		f.cluster.RunCleanup(f, "invoices", 9*day)
		require.Equal(f, 1, f.stored(invoices))
	})
}

// The group's commit refers to records that the election has lost, and new jobs have their offsets.
func TestCommitFromBeforeAnUncleanElectionDoesNotPassNewRecords(t *testing.T) {
	runUnhandled(t, 3, func(f *unhandledFixture) {
		ctx := f.Context()
		register := f.mail(invoices.With(samsa.TopicConfig{Partitions: 1, Replicas: 2, MinISR: 1}))
		stop := f.start(register)
		f.send(invoices, 1)
		info, err := f.client.Topic("invoices").Partition(0).Info(ctx)
		require.NoError(f, err)
		leader, follower := info.Replicas[0], info.Replicas[1]
		require.NoError(f, f.cluster.Kill(follower))
		require.NoError(f, f.cluster.WaitISR(ctx, "invoices", 1))
		f.send(invoices, 2, 3)
		time.Sleep(5 * time.Minute)
		stop()
		f.requireHandled(1, 2, 3)

		require.NoError(f, f.cluster.Kill(leader))
		require.NoError(f, f.cluster.Restart(ctx, follower))
		time.Sleep(2 * time.Hour)
		_, err = f.client.ElectUnclean(ctx, "invoices", 0, follower)
		require.NoError(f, err)
		require.NoError(f, f.cluster.Restart(ctx, leader))
		f.send(invoices, 4, 5)
		time.Sleep(9 * day)
		f.runBriefly(register)
		f.requireHandled(1, 2, 3, 4, 5)
	})
}

func TestStoppedGroupHoldsEachPartitionOfEachInput(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		topics := []string{"invoices", "receipts"}
		for _, name := range topics {
			require.NoError(f, f.client.EnsureTopic(f.Context(), samsa.TopicConfig{Name: name, Partitions: 3}))
		}
		stop := f.cluster.Go(f, func(ctx context.Context) error {
			return handle.Run(ctx, f.client, handle.Config{Group: "mail", Topics: topics}, func(context.Context, samsa.Record) error { return nil })
		})
		time.Sleep(time.Minute)
		stop()
		producer, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(f, err)
		for n := range samsa.PartitionID(6) {
			_, err := producer.Send(f.Context(), samsa.Record{Topic: topics[n/3], Partition: n % 3})
			require.NoError(f, err)
		}
		time.Sleep(9 * day)
		require.Equal(f, 6, f.stored(invoices)+f.stored(receipts))
		require.Len(f, f.holds()[0].Partitions, 6)
	})
}

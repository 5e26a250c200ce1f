package handle_test

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

// The old build has whole amounts, and the new one allows fractions.
var fractions = samsa.JSON[float64]("orders")

func recordingTyped[T any](f *fixture, topic samsa.TypedTopic[T]) handle.Func {
	record := f.recordingHandler("")
	return handle.Typed(topic, func(ctx context.Context, v T) error {
		return record(ctx, samsa.Record{Value: fmt.Append(nil, v)})
	})
}

// startBuild runs a member until stop is called or the test ends, and waits for the rebalance.
func (f *fixture) startBuild(run func(context.Context, handle.Config) error) (stop func()) {
	cfg := patientConfig("orders", 0)
	cfg.Logger = slog.New(slog.NewTextHandler(f, nil))
	ctx, cancel := context.WithCancel(f.Context())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, cfg) }()
	stop = sync.OnceFunc(func() { cancel(); require.NoError(f, <-ended) })
	f.Cleanup(stop)
	time.Sleep(10 * time.Second)
	return stop
}

func (f *fixture) startFunc(fn handle.Func) (stop func()) {
	return f.startBuild(func(ctx context.Context, cfg handle.Config) error { return handle.Run(ctx, f.client, cfg, fn) })
}

// joinSilently adds a member that announces no type, like one of 0.4.0.
func (f *fixture) joinSilently(topic string) {
	consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{topic}, Manual: true})
	require.NoError(f, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range consumer.Records(f.Context()) {
			f.Error("the silent member has a partition")
		}
	}()
	f.Cleanup(func() { <-done; require.NoError(f, consumer.Close()) })
	time.Sleep(10 * time.Second)
}

func TestNewFormatWaitsWithItsKeyForTheNewBuild(t *testing.T) {
	sample.Heavy(t)
	routed := func(f *fixture, routes ...handle.Route) handle.Func {
		mux, err := handle.NewMux(routes...)
		require.NoError(f, err)
		return mux.Handle
	}
	for name, wrap := range map[string]func(*fixture, handle.Func) handle.Func{
		"Typed": func(_ *fixture, fn handle.Func) handle.Func { return fn },
		"Mux":   func(f *fixture, fn handle.Func) handle.Func { return routed(f, handle.Route{Func: fn}) },
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				stopOld := f.startFunc(wrap(f, recordingTyped(f, amounts)))
				f.startFunc(wrap(f, recordingTyped(f, fractions)))
				f.produce(keyed("a", "1.5"), keyed("a", "2"), keyed("b", "{"), keyed("b", "3"))
				time.Sleep(time.Second)
				require.Len(f, f.deadLetters(), 1, "the malformed record")
				time.Sleep(10 * time.Minute)
				f.requireHandled("3")

				report := health.Check(f.Context(), health.Config{Client: f.client})
				require.Contains(f, fmt.Sprint(report.Problems), "waiting up to 1h0m0s for a build that can handle the record")

				stopOld()
				time.Sleep(35 * time.Second)
				f.requireHandled("3", "1.5", "2")
				require.Equal(f, []string{"3", "1.5", "2"}, f.handledValues)
				require.Len(f, f.deadLetters(), 1)
			})
		})
	}
	t.Run("new route", func(t *testing.T) {
		withFixture(t, func(f *fixture) {
			refunds := handle.Route{Topic: "refunds", Func: recordingTyped(f, amounts)}
			stopOld := f.startFunc(routed(f, refunds))
			f.startFunc(routed(f, refunds, handle.Route{Topic: "orders", Func: refunds.Func}))
			f.send("orders", "1")
			time.Sleep(25 * time.Minute)
			f.requireHandled()
			stopOld()
			time.Sleep(35 * time.Second)
			f.requireHandled("1")
		})
	})
}

func TestWaitForANewBuildEndsAfterAnHourDespiteRestarts(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withFixture(t, func(f *fixture) {
		stop := f.startFunc(recordingTyped(f, amounts))
		f.joinSilently("refunds")
		f.send("orders", "0.5")
		time.Sleep(5 * time.Second)
		require.Len(f, f.deadLetters(), 1, "the other member consumes another topic")
		stop()

		// The static member keeps its partition while it restarts.
		static := func(ctx context.Context, cfg handle.Config) error {
			cfg.Consumer.InstanceID = "old"
			return handle.Run(ctx, f.client, cfg, recordingTyped(f, amounts))
		}
		stop = f.startBuild(static)
		f.joinSilently("orders")
		begun, old := time.Now(), keyed("a", "1.5")
		old.Time = begun.Add(-2 * time.Hour)
		f.produce(old)
		for range 2 {
			time.Sleep(29 * time.Minute)
			stop()
			stop = f.startBuild(static)
		}
		require.Len(f, f.deadLetters(), 1)
		time.Sleep(2 * time.Minute)
		dead := f.deadLetters()
		require.Len(f, dead, 2)
		require.WithinDuration(f, begun.Add(time.Hour), dead[1].Time, 2*time.Second)
		require.Equal(f, []any{handle.ReasonDecode, 1}, []any{dead[1].Reason, dead[1].Attempts})
		require.NotContains(f, dead[1].Error, "waiting")
	})
}

func TestRecordThatFitsNoMemberBecomesADeadLetter(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.startFunc(recordingTyped(f, amounts))
		f.startFunc(recordingTyped(f, amounts))
		f.send("orders", "1.5")
		time.Sleep(5 * time.Second)
		require.Len(f, f.deadLetters(), 1)
		f.requireLogged(0, "handler failed")
	})
}

func TestNewFormatWaitsWhileTheNewBuildJoinsOrRestarts(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stopOld := f.startFunc(recordingTyped(f, amounts))
		f.send("orders", "1.5")
		time.Sleep(2 * time.Second)
		stopNew := f.startFunc(recordingTyped(f, fractions))
		stopNew()
		time.Sleep(30 * time.Second)
		stopOld()
		stopOld = f.startFunc(recordingTyped(f, amounts))
		time.Sleep(30 * time.Second)
		require.Empty(f, f.deadLetters())

		time.Sleep(time.Minute) // the new build does not return
		require.Len(f, f.deadLetters(), 1)
		stopOld()
	})
}

func TestNewFormatWaitsAfterTheNewBuildHasHandedOver(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stopNew := f.startFunc(recordingTyped(f, fractions))
		f.send("orders", "0.5")
		stopOld := f.startFunc(recordingTyped(f, amounts))
		stopNew()
		f.send("orders", "1.5")
		time.Sleep(30 * time.Second)
		f.startFunc(recordingTyped(f, fractions))
		stopOld()
		time.Sleep(35 * time.Second)
		f.requireHandled("0.5", "1.5")
	})
}

func TestMaxOutageHoldsANewFormatFromAnotherService(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withFixture(t, func(f *fixture) {
		cfg := patientConfig("orders", 2*time.Hour)
		stop := f.startHandlers(cfg, recordingTyped(f, amounts))
		protobuf := keyed("b", "\x08\x01")
		protobuf.Headers = []samsa.Header{{Key: "content-type", Value: []byte("application/x-protobuf")}}
		f.produce(keyed("a", "1.5"), protobuf, keyed("c", "{"), keyed("d", "4"))
		time.Sleep(90 * time.Minute)
		require.NoError(f, stop())
		require.Len(f, f.deadLetters(), 1)

		cfg.MaxOutage = 91 * time.Minute
		f.startHandlers(cfg, recordingTyped(f, fractions))
		time.Sleep(35 * time.Second)
		f.requireHandled("4", "1.5")
		require.Len(f, f.deadLetters(), 1)
		time.Sleep(30 * time.Second)
		require.Len(f, f.deadLetters(), 2)
	})
}

func TestNewFormatInABatchHoldsOnlyItsRecord(t *testing.T) {
	for _, wholeBatch := range []bool{false, true} {
		t.Run(strconv.FormatBool(wholeBatch), func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				record := f.recordingHandler("")
				stopOld := f.startBuild(func(ctx context.Context, cfg handle.Config) error {
					cfg.Workers = 1
					return handle.RunBatch(ctx, f.client, cfg, func(ctx context.Context, recs []samsa.Record) error {
						results := make(handle.Results, len(recs))
						for i, rec := range recs {
							_, err := amounts.Message(rec)
							if results[i] = handle.Permanent(err); err != nil && wholeBatch {
								return results[i]
							}
						}
						for i, rec := range recs {
							if results[i] == nil {
								results[i] = record(ctx, rec)
							}
						}
						return results
					})
				})
				f.startFunc(recordingTyped(f, fractions))
				f.produce(keyed("a", "1"), keyed("b", "2.5"), keyed("c", "3"))
				time.Sleep(time.Minute)
				f.requireHandled("1", "3")
				stopOld()
				time.Sleep(35 * time.Second)
				f.requireHandled("1", "2.5", "3")
			})
		})
	}
}

func TestStateOfANewFormatWaitsForTheNewBuild(t *testing.T) {
	withFixture(t, func(f *fixture) {
		cfg, newState := handle.Config{Attempts: 2}, samsa.JSON[float64]("totals")
		addHalf := func(_ context.Context, amount int, total *float64) error {
			*total += float64(amount) / 2
			return nil
		}
		stopNew := startState(f, cfg, newState, addHalf)
		f.produce(keyed("a", "1"))
		f.cluster.WaitIdle(f.T)
		stopNew()

		// After a rollback, the group has no member with the new type.
		cfg.MaxOutage = time.Hour
		stopOld := startState(f, cfg, totalsState, addAmount)
		f.produce(keyed("a", "2"), keyed("b", "2"))
		time.Sleep(time.Minute)
		stopOld()
		require.Empty(f, f.deadLetters())

		startState(f, cfg, newState, addHalf)
		f.cluster.WaitIdle(f.T)
		require.Equal(f, map[string]float64{"a": 1.5, "b": 2}, readState(f, newState))
	})
}

func TestStateTypeIsAnnounced(t *testing.T) {
	withFixture(t, func(f *fixture) {
		startState(f, handle.Config{}, totalsState, addAmount)
		startState(f, handle.Config{}, samsa.JSON[float64]("totals"), func(context.Context, int, *float64) error { return nil })
		require.NoError(f, f.cluster.WaitAssigned(f.Context(), "mail", 2))
		info, err := f.client.Group("mail").Info(f.Context())
		require.NoError(f, err)
		suffix := func(id string) string { return id[len(id)-len("t-01234567"):] }
		require.NotEqual(f, suffix(info.Members[0].ID), suffix(info.Members[1].ID))
	})
}

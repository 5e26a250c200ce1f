package handle_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

// A downstream is a service that rejects the value "poison", and everything until it is up.
type downstream struct {
	upAt           time.Time
	calls, handled atomic.Int64
}

func downFor(d time.Duration) *downstream { return &downstream{upAt: time.Now().Add(d)} }

func (d *downstream) handle(_ context.Context, rec samsa.Record) error {
	if d.calls.Add(1); time.Now().Before(d.upAt) || string(rec.Value) == "poison" {
		return errors.New("no connection")
	}
	d.handled.Add(1)
	return nil
}

// patientConfig commits rarely, which makes hours of virtual time cheap.
func patientConfig(topic string, maxOutage time.Duration) handle.Config {
	cfg := mailGroupConfig(topic)
	cfg.MaxOutage, cfg.Consumer.CommitInterval = maxOutage, time.Minute
	return cfg
}

func TestMaxOutageKeepsASlowTrickleOfRecords(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "events", Partitions: 6})
		service := downFor(time.Hour)
		f.startHandlers(patientConfig("events", time.Hour), service.handle)
		for i := range 60 {
			time.Sleep(59 * time.Second)
			f.produce(samsa.Record{Topic: "events", Key: []byte(strconv.Itoa(i))})
		}
		report := health.Check(f.Context(), health.Config{Client: f.client})
		require.Contains(f, fmt.Sprint(report.Problems), "waiting up to 1h0m0s for an outage to end: no connection")
		require.Equal(f, []any{health.WaitingRecords, health.Warning}, []any{report.Problems[0].Kind, report.Problems[0].Severity})
		time.Sleep(12 * time.Minute)
		require.Empty(f, f.deadLetters())
		require.EqualValues(f, 60, service.handled.Load())
	})
}

func TestMaxOutageKeepsAnOldBacklogAcrossRestarts(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withFixture(t, func(f *fixture) {
		const records = 1500
		f.produce(numbered(records, strconv.Itoa)...)
		time.Sleep(time.Hour)
		cfg := patientConfig("orders", 10*time.Minute)
		cfg.Attempts, cfg.Backoff = 2, func(int) time.Duration { return 30 * time.Second }
		service := downFor(9 * time.Minute)
		for range 3 {
			stop := f.startHandlers(cfg, service.handle)
			time.Sleep(3 * time.Minute)
			require.NoError(f, stop())
		}
		require.Less(f, service.calls.Load(), int64(3*records), "the repeats are rationed")
		f.startHandlers(cfg, service.handle)
		time.Sleep(2 * time.Minute)
		require.Empty(f, f.deadLetters())
		require.EqualValues(f, records, service.handled.Load())
	})
}

// Another record succeeds between the last two attempts of the first one.
func TestMaxOutageHoldsLastAttemptWhenOutageResumes(t *testing.T) {
	for name, c := range map[string]struct {
		values      []string // sent 10 s apart
		deadLetters int
	}{
		"success":                  {[]string{"good"}, 1},
		"a new record fails":       {[]string{"good", "poison"}, 0},
		"a failed record succeeds": {[]string{"flaky", "good"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				cfg := patientConfig("orders", time.Hour)
				cfg.Attempts, cfg.Backoff = 3, func(attempt int) time.Duration { return []time.Duration{time.Second, time.Minute}[attempt-1] }
				service := downFor(0)
				f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
					if _, attempt := handle.Current(ctx); string(rec.Value) == "flaky" && attempt == 1 {
						return errors.New("no connection")
					}
					return service.handle(ctx, rec)
				})
				f.send("orders", "poison")
				for _, value := range c.values {
					time.Sleep(10 * time.Second)
					f.send("orders", value)
				}
				time.Sleep(5 * time.Minute)
				require.Len(f, f.deadLetters(), c.deadLetters)
			})
		})
	}
}

func TestMaxOutageEndsOnTimeDespiteRestarts(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "poison")
		cfg := patientConfig("orders", 5*time.Minute+30*time.Second)
		cfg.Attempts = 3
		for range 6 {
			stop := f.startHandlers(cfg, downFor(0).handle)
			time.Sleep(time.Second)
			require.Empty(f, f.deadLetters())
			time.Sleep(time.Minute)
			require.NoError(f, stop())
		}
		dead := f.deadLetters()
		require.Len(f, dead, 1)
		require.Equal(f, []any{handle.ReasonAttempts, 3, "no connection"}, []any{dead[0].Reason, dead[0].Attempts, dead[0].Error})
	})
}

func TestMaxOutageDoesNotHoldPoisonAmongSuccesses(t *testing.T) {
	for name, c := range map[string]struct {
		attempts, poison int
		backoff          time.Duration
		successEvery     time.Duration
		deadAfter        time.Duration
	}{
		"on time":                {3, 1, time.Minute, 45 * time.Second, 2 * time.Minute},
		"one attempt":            {1, 1, 0, 7 * time.Second, 10 * time.Second},
		"rare successes":         {2, 1, time.Second, 45 * time.Second, 51 * time.Second},
		"rare successes, stored": {1, 200, 0, 45 * time.Second, 50 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				cfg := patientConfig("orders", time.Hour)
				cfg.Topics, cfg.Attempts = []string{"orders", "refunds"}, c.attempts
				cfg.Backoff = func(int) time.Duration { return c.backoff }
				f.startHandlers(cfg, downFor(0).handle)
				f.cluster.WaitIdle(f.T)
				poison := numbered(c.poison, strconv.Itoa)
				for i := range poison {
					poison[i].Value = []byte("poison")
				}
				begun := time.Now()
				f.produce(poison...)
				for time.Since(begun) < c.deadAfter+time.Second {
					time.Sleep(c.successEvery)
					f.send("refunds", "healthy")
				}
				dead := f.deadLetters()
				require.Len(f, dead, c.poison)
				for _, l := range dead {
					require.WithinDuration(f, begun.Add(c.deadAfter), l.Time, time.Second)
				}
			})
		})
	}
}

func TestMaxOutageHoldsRecordsThatFailRightAfterASuccess(t *testing.T) {
	for _, attempts := range []int{1, 3} {
		withFixture(t, func(f *fixture) {
			cfg := patientConfig("orders", time.Hour)
			cfg.Attempts = attempts
			f.startHandlers(cfg, downFor(0).handle)
			f.send("orders", "healthy")
			f.cluster.WaitIdle(f.T)
			f.send("orders", "poison")
			time.Sleep(2 * time.Minute)
			require.Empty(f, f.deadLetters())
		})
	}
}

func TestMaxOutageDoesNotCountSkippedRecordsAsSuccesses(t *testing.T) {
	withFixture(t, func(f *fixture) {
		cfg := patientConfig("orders", time.Hour)
		cfg.Attempts = 1
		f.startHandlers(cfg, downFor(time.Hour).handle)
		f.send("orders", "a")
		time.Sleep(5 * time.Second)
		f.produce(samsa.Record{Topic: "orders", Key: []byte("\x00samsa/barrier")})
		time.Sleep(time.Minute)
		require.Empty(f, f.deadLetters())
	})
}

func TestMaxOutageDoesNotHoldPermanentErrors(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "a")
		cfg := patientConfig("orders", time.Hour)
		cfg.Attempts = 1
		f.runHandlersBriefly(cfg, rejectingHandler)
		require.Len(f, f.deadLetters(), 1)
	})
}

func TestMaxOutageKeepsTheRecordsOfFailedBatches(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(20, strconv.Itoa)...)
		cfg := patientConfig("orders", time.Hour)
		cfg.Attempts, cfg.Workers = 2, 1
		service := downFor(time.Minute)
		ctx, cancel := context.WithTimeout(f.Context(), 2*time.Minute)
		defer cancel()
		require.NoError(f, handle.RunBatch(ctx, f.client, cfg, func(ctx context.Context, recs []samsa.Record) (err error) {
			for _, rec := range recs {
				err = service.handle(ctx, rec)
			}
			return err
		}))
		require.Empty(f, f.deadLetters())
		require.EqualValues(f, 20, service.handled.Load())
	})
}

func TestNegativeMaxOutageIsRefused(t *testing.T) {
	require.ErrorContains(t, handle.Run(t.Context(), nil, patientConfig("orders", -1), noopHandler), "MaxOutage is -1ns")
}

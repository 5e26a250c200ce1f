package handle_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

// An outage lasts four times as long as a record's attempts. As many records become dead letters as
// if the partition had stopped at 150 waiting records, and the others are handled soon afterwards.
func TestOutageCausesFewDeadLetters(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for name, affected := range map[string]func(samsa.Record) bool{
		"total":   func(samsa.Record) bool { return true },
		"partial": func(rec samsa.Record) bool { return rec.Offset%2 == 0 },
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				const records, outage = 4000, 4 * time.Minute
				f.produce(numbered(records, strconv.Itoa)...)
				cfg := mailGroupConfig("orders")
				cfg.Attempts, cfg.Stats = 3, new(handle.Stats)
				cfg.Backoff = func(int) time.Duration { return 30 * time.Second }
				var got successLog
				begun := time.Now()
				f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
					if affected(rec) && time.Since(begun) < outage {
						return errors.New("no connection")
					}
					return got.handle(ctx, rec)
				})
				time.Sleep(outage - time.Second)
				if name == "partial" {
					require.EqualValues(f, records/2, cfg.Stats.Topics()[1].Handled)
				}
				time.Sleep(2 * time.Minute)
				dead := f.deadLetters()
				require.Less(f, len(dead), 800)
				require.Equal(f, records, len(dead)+int(cfg.Stats.Topics()[1].Handled))
				for _, l := range dead {
					require.Equal(f, 3, l.Attempts)
				}
			})
		})
	}
}

func TestOutageOfSomeKeysKeepsTheirBacklog(t *testing.T) {
	sample.SkipInPlainRun(t)
	withFixture(t, func(f *fixture) {
		f.produce(numbered(2000, func(i int) string { return strconv.Itoa(i % 10) })...)
		begun := time.Now()
		f.startHandlers(mailGroupConfig("orders"), func(_ context.Context, rec samsa.Record) error {
			if rec.Key != nil && time.Since(begun) < 30*time.Minute {
				return errors.New("no connection")
			}
			return nil
		})
		time.Sleep(21 * time.Minute)
		for time.Since(begun) < 31*time.Minute {
			f.send("orders", "healthy")
			time.Sleep(time.Second)
		}
		require.Len(f, f.deadLetters(), 10)
	})
}

func TestRestartsDuringOutageAddNoDeadLetters(t *testing.T) {
	sample.SkipInPlainRun(t)
	withFixture(t, func(f *fixture) {
		f.produce(numbered(4000, strconv.Itoa)...)
		for _, minutes := range []time.Duration{30, 1, 1, 1, 1, 1, 1} {
			stop := f.startHandlers(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { return errors.New("no connection") })
			time.Sleep(minutes * time.Minute)
			require.NoError(f, stop())
		}
		require.Less(f, len(f.deadLetters()), 600)
	})
}

func TestRetryIsNotHeldUpByLastAttemptsOfOtherKeys(t *testing.T) {
	sample.Heavy(t)
	withFixture(t, func(f *fixture) {
		f.produce(numbered(1000, strconv.Itoa)...)
		cfg := mailGroupConfig("orders")
		cfg.Attempts, cfg.Backoff = 2, func(int) time.Duration { return time.Minute }
		var got successLog
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			if _, attempt := handle.Current(ctx); string(rec.Key) == "healthy" && attempt == 2 {
				return got.handle(ctx, rec)
			}
			return errors.New("gone")
		})
		time.Sleep(2 * time.Minute)
		f.produce(keyed("healthy", "a"))
		begun := time.Now()
		for got.count() == 0 {
			time.Sleep(time.Second)
		}
		require.Less(f, time.Since(begun), 2*time.Minute)
	})
}

func TestReadingSlowsDownWhileEveryRecordFails(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(3500, strconv.Itoa)...)
		cfg := mailGroupConfig("orders")
		cfg.Stats, cfg.Backoff = new(handle.Stats), func(int) time.Duration { return time.Hour }
		f.startHandlers(cfg, func(context.Context, samsa.Record) error { return errors.New("no connection") })
		time.Sleep(2 * time.Second)
		require.InDelta(f, 2150, cfg.Stats.Topics()[1].Open, 150)
		time.Sleep(6 * time.Second)
		require.Equal(f, 3500, cfg.Stats.Topics()[1].Open)
	})
}

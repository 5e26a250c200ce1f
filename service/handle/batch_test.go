package handle_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func (f *fixture) runBatchesFor(d time.Duration, cfg handle.Config, fn handle.BatchFunc) {
	ctx, cancel := context.WithTimeout(f.Context(), d)
	defer cancel()
	require.NoError(f, handle.RunBatch(ctx, f.client, cfg, fn))
}

func TestBatchesAreFullAndKeepKeyOrder(t *testing.T) {
	withFixture(t, func(f *fixture) {
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 4))
		recs := numbered(2000, func(i int) string { return strconv.Itoa(i % 400) })
		f.produce(recs...)
		cfg := mailGroupConfig("orders")
		cfg.Workers, cfg.BatchSize = 1, 50
		var got successLog
		var sizes []int
		failed := make(map[string]bool)
		f.runBatchesFor(2*time.Minute, cfg, func(ctx context.Context, recs []samsa.Record) error {
			time.Sleep(time.Second)
			sizes = append(sizes, len(recs))
			results := make(handle.Results, len(recs))
			for i, rec := range recs {
				if rec.Offset%100 == 0 && !failed[string(rec.Value)] {
					failed[string(rec.Value)], results[i] = true, handle.Later(time.Second, nil)
				} else {
					results[i] = got.handle(ctx, rec)
				}
			}
			return results
		})
		got.requireEachOnceInOrder(f, recs)
		require.Equal(f, 50, slices.Max(sizes))
		require.Less(f, len(sizes), 55)
	})
}

func TestRecordThatFailsItsBatchIsTheOnlyDeadLetter(t *testing.T) {
	for name, fail := range map[string]func() error{
		"error":            func() error { return errors.New("bad row") },
		"panic":            func() error { panic("bad row") },
		"Goexit":           func() error { runtime.Goexit(); return nil },
		"joined Permanent": func() error { return errors.Join(nil, handle.Permanent(errors.New("bad row"))) },
		"too few results":  func() error { return handle.Results{} },
	} {
		for _, attempts := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", attempts), func(t *testing.T) {
				withFixture(t, func(f *fixture) {
					recs := numbered(100, strconv.Itoa)
					f.produce(recs...)
					cfg := mailGroupConfig("orders")
					cfg.Attempts = attempts
					var got successLog
					f.runBatchesFor(time.Minute, cfg, func(ctx context.Context, recs []samsa.Record) error {
						if slices.ContainsFunc(recs, func(rec samsa.Record) bool { return rec.Offset == 99 }) {
							return fail()
						}
						for _, rec := range recs {
							_ = got.handle(ctx, rec)
						}
						return nil
					})
					got.requireEachOnceInOrder(f, recs[:99])
					require.Len(f, f.deadLetters(), 1)
				})
			})
		}
	}
}

func TestRateSpacesCallsIncludingRetries(t *testing.T) {
	withFixture(t, func(f *fixture) {
		cfg := mailGroupConfig("orders")
		cfg.Rate = 2
		d := &eventLog{start: time.Now()}
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			if _, attempt := handle.Current(ctx); d.handle(ctx, rec) == nil && rec.Offset == 0 && attempt == 1 {
				return errors.New("once")
			}
			return nil
		})
		for range 2 { // the pause earns no burst
			f.produce(numbered(3, strconv.Itoa)...)
			time.Sleep(10 * time.Second)
		}
		require.Equal(f, []string{"0.0 0", "0.5 1", "1.0 2", "1.5 0", "10.0 0", "10.5 1", "11.0 2"}, d.drain())
	})
}

func TestRateLetsBatchesFill(t *testing.T) {
	withFixture(t, func(f *fixture) {
		cfg := mailGroupConfig("orders")
		cfg.Rate = 1
		for i := range time.Duration(9) {
			time.AfterFunc(10*time.Millisecond+i*300*time.Millisecond, func() { f.send("orders", "a") })
		}
		d := &eventLog{start: time.Now()}
		f.runBatchesFor(5*time.Second, cfg, func(_ context.Context, recs []samsa.Record) error { d.add("%d", len(recs)); return nil })
		require.Equal(f, []string{"0.0 1", "1.0 3", "2.0 3", "3.0 2"}, d.drain())
	})
}

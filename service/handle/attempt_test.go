package handle_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func alwaysFail(context.Context, samsa.Record) error { return errMailboxFull }

func hangUntilCanceled(ctx context.Context, _ samsa.Record) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestBackoffIsCalledOnlyBeforeRetry(t *testing.T) {
	withFixture(t, func(f *fixture) {
		calls := &eventLog{start: time.Now()}
		cfg := mailGroupConfig("orders")
		cfg.Attempts = 3
		cfg.Backoff = func(attempt int) time.Duration { calls.add("%d", attempt); return time.Second }
		for _, fn := range []handle.Func{alwaysFail, rejectingHandler, hangUntilCanceled} {
			f.send("orders", "a")
			f.runHandlersBriefly(cfg, fn)
		}
		require.Equal(f, []string{"0.0 1", "1.0 2"}, calls.drain())
		require.Len(f, f.deadLetters(), 2)
	})
}

func TestPanicInBackoffUsesDefaultDelay(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "a")
		calls := &eventLog{start: time.Now()}
		cfg := mailGroupConfig("orders")
		cfg.Attempts = 3
		cfg.Backoff = func(int) time.Duration { panic("no delay") }
		f.runHandlersBriefly(cfg, func(context.Context, samsa.Record) error { calls.add("a"); return errMailboxFull })
		require.Equal(f, []string{"0.0 a", "0.2 a", "0.8 a"}, calls.drain())
		f.requireLogged(1, "panic in Config.Backoff: no delay")
		require.Equal(f, errMailboxFull.Error(), f.deadLetters()[0].Error)
	})
}

// Opening a wait log asks for the delay before the last attempt, even if no record has failed.
func TestPanicInBackoffDoesNotStopWaitLogFromOpening(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(samsa.Record{Topic: "orders", Value: []byte("a"), Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(time.Minute))}})
		cfg := mailGroupConfig("orders")
		cfg.Backoff = func(attempt int) time.Duration { return []time.Duration{time.Second, time.Minute}[attempt-1] }
		f.startHandlers(cfg, f.recordingHandler(""))
		time.Sleep(2 * time.Minute)
		f.requireHandled("a")
		f.requireLogged(1, "panic in Config.Backoff")
	})
}

func TestTimeoutFailsTheAttempt(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(keyed("k", "hangs"), keyed("k", "late"))
		cfg := mailGroupConfig("orders")
		cfg.Attempts, cfg.Timeout = 2, time.Second
		f.runHandlersBriefly(cfg, func(ctx context.Context, rec samsa.Record) error {
			if err := hangUntilCanceled(ctx, rec); rec.Offset == 0 {
				return err
			}
			return f.recordingHandler("")(ctx, rec)
		})
		f.requireHandled("late")
		letters := f.deadLetters()
		require.Len(f, letters, 1)
		require.Equal(f, 2, letters[0].Attempts)
		require.Equal(f, "the handler exceeded its Timeout of 1s: context deadline exceeded", letters[0].Error)
	})
}

func TestTimeoutOfBatchMakesOneDeadLetter(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(4, strconv.Itoa)...)
		cfg := mailGroupConfig("orders")
		cfg.Attempts, cfg.Timeout = 1, time.Second
		f.runBatchesFor(time.Minute, cfg, func(ctx context.Context, recs []samsa.Record) error {
			results := make(handle.Results, len(recs))
			for i, rec := range recs {
				if rec.Offset == 1 {
					<-ctx.Done()
				}
				results[i] = ctx.Err()
			}
			return results
		})
		letters := f.deadLetters()
		require.Len(f, letters, 1)
		require.EqualValues(f, 1, letters[0].Record.Offset)
	})
}

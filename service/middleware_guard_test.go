package service

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

func callNextTwice(ctx context.Context, _ Call, next func(context.Context) error) error {
	_ = callback.Run("next", func() { _ = next(ctx) })
	return next(ctx)
}

func callNextConcurrently(ctx context.Context, _ Call, next func(context.Context) error) error {
	other := make(chan error)
	go func() { other <- next(ctx) }()
	return errors.Join(next(ctx), <-other)
}

func TestMiddlewareThatRepeatsNextTakesEffectOnce(t *testing.T) {
	sample.Heavy(t)
	for _, tt := range []struct {
		kind, firstCall string
		middleware      HandlerMiddleware
		attempt         int32 // that succeeds
	}{
		{"plain", "fail", callNextTwice, 1},
		{"plain", "panic", callNextTwice, 1},
		{"plain", "send fail", callNextTwice, 2},
		{"plain", "send panic", callNextTwice, 2},
		{"plain", "", callNextTwice, 1},
		{"cron", "send fail", callNextTwice, 2},
		{"state", "fail", callNextTwice, 1},
		{"state", "count fail", callNextTwice, 2},
		{"state", "delete fail", callNextTwice, 2},
		{"state", "", callNextConcurrently, 1},
		{"process", "fail", callNextTwice, 1},
		{"process", "timer fail", callNextTwice, 2},
		{"process", "count fail", callNextConcurrently, 2},
		{"timer", "fail", callNextTwice, 1},
		{"timer", "timer fail", callNextTwice, 2},
		{"timer", "", callNextTwice, 1},
	} {
		t.Run(tt.kind+" "+tt.firstCall, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := samsatest.Setup(t)
				f := openFixture(t, Config{Client: c.Client()})
				f.UseForHandlers(tt.middleware)
				var calls, succeeded atomic.Int32
				hasState := f.registerKind(tt.kind, func(ctx context.Context, _ string, count *int) error {
					time.Sleep(time.Millisecond) // concurrent calls overlap
					if calls.Add(1) == 1 && tt.firstCall != "" {
						return f.failAfter(ctx, tt.firstCall, count)
					}
					_, attempt := handle.Current(ctx)
					succeeded.Store(int32(attempt))
					*count++
					return decisions.Send(ctx, f.App, "done")
				})
				c.Go(t, f.Run)
				samsatest.SeedKeyed(t, c, inbox, "k")
				c.Advance(t, 90*time.Second)

				f.requireDecisions("done")
				require.Equal(t, tt.attempt, succeeded.Load())
				if hasState {
					count, _, err := scriptCounts.Get(t.Context(), f.App, "k")
					require.NoError(t, err)
					require.Equal(t, 1, count)
				}
				if tt.firstCall == "" {
					require.Equal(t, 1, strings.Count(f.logged(), "calls next after a success"))
				}
			})
		})
	}
}

// registerKind registers fn as one kind of handler.
func (f *appFixture) registerKind(kind string, fn func(context.Context, string, *int) error) (hasState bool) {
	switch kind {
	case "plain":
		Handle(f.App, kind, inbox, func(ctx context.Context, key string) error { return fn(ctx, key, new(int)) })
		return false
	case "cron":
		f.Cron(kind, "1 0 * * *", func(ctx context.Context, _ time.Time) error { return fn(ctx, "", new(int)) })
		return false
	case "state":
		HandleState(f.App, kind, inbox, scriptCounts, fn)
	default:
		p := NewProcess(f.App, kind, scriptCounts)
		p.OnTimer("t", fn)
		On(p, inbox, nil, func(ctx context.Context, key string, count *int) error {
			if kind == "timer" {
				return SetTimer(ctx, "t", time.Second)
			}
			return fn(ctx, key, count)
		})
	}
	return true
}

// failAfter runs some steps in a handler, and fails.
func (f *appFixture) failAfter(ctx context.Context, steps string, count *int) (err error) {
	for step := range strings.FieldsSeq(steps) {
		switch step {
		case "send":
			err = decisions.Send(ctx, f.App, "failed")
		case "count":
			*count++
		case "delete":
			err = handle.DeleteState(ctx)
		case "timer":
			err = SetTimer(ctx, "t", time.Second)
		case "panic":
			panic(errPlanned)
		}
	}
	return errors.Join(errPlanned, err)
}

func TestRefusedRepeatKeepsAPermanentError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		s := openScript(t, c)
		s.UseForHandlers(callNextTwice)
		c.Go(t, s.Run)
		s.run("k count", "k count, fail")
		require.Regexp(t, "reason=permanent.*planned failure .middleware cannot repeat", s.logged())
	})
}

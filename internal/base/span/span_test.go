package span_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/span"
)

func TestPoolReusesChildContextForSameParent(t *testing.T) {
	var s span.Stock
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	first := s.Take(ctx)
	other := s.Take(ctx)
	require.NotSame(t, first, other, "both are in use")
	s.Give(first)
	require.NotSame(t, first, s.Take(context.WithValue(ctx, t, t)), "a context with other values must get its own span")
	require.NotSame(t, first, s.Take(t.Context()))
	require.Same(t, first, s.Take(ctx))
	require.Zero(t, testing.AllocsPerRun(100, func() { s.Give(s.Take(ctx)) }))
}

// An incomparableContext is a context whose type does not support ==.
type incomparableContext []context.Context

func (l incomparableContext) Deadline() (time.Time, bool) { return l[0].Deadline() }
func (l incomparableContext) Done() <-chan struct{}       { return l[0].Done() }
func (l incomparableContext) Err() error                  { return l[0].Err() }
func (l incomparableContext) Value(key any) any           { return l[0].Value(key) }

func TestPoolAcceptsParentContextOfIncomparableType(t *testing.T) {
	var s span.Stock
	ctx := incomparableContext{t.Context()}
	first := s.Take(ctx)
	s.Give(first)
	require.NotSame(t, first, s.Take(ctx))
	require.NotNil(t, s.Take(t.Context()), "comparing with the pooled incomparable context must not panic")
}

func TestPooledContextIsCanceledWithParent(t *testing.T) {
	var s span.Stock
	ctx, cancel := context.WithCancelCause(t.Context())
	used, idle := s.Take(ctx), s.Take(ctx)
	s.Give(idle)
	gone := errors.New("gone")
	cancel(gone)
	require.Equal(t, gone, context.Cause(used.Ctx))
	again := s.Take(ctx)
	require.NotSame(t, idle, again, "a span canceled while idle must not be reused")
	require.Error(t, again.Ctx.Err())
}

func TestPoolDiscardsCanceledContext(t *testing.T) {
	var s span.Stock
	p := s.Take(t.Context())
	broken := errors.New("broken")
	p.End(broken)
	require.Equal(t, broken, context.Cause(p.Ctx))
	s.Give(p)
	again := s.Take(t.Context())
	require.NotSame(t, p, again)
	require.NoError(t, again.Ctx.Err())
}

func TestPoolEvictsLeastRecentlyUsedContext(t *testing.T) {
	var s span.Stock
	var all []*span.Span
	var cancels []context.CancelFunc
	for range 50 {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		all, cancels = append(all, s.Take(ctx)), append(cancels, cancel)
	}
	countLive := func() (n int) {
		for _, p := range all {
			if p.Ctx.Err() == nil {
				n++
			}
		}
		return n
	}
	for _, p := range all {
		s.Give(p)
	}
	require.Equal(t, 32, countLive())
	require.NoError(t, all[49].Ctx.Err(), "the most recently used span must be kept")
	cancels[30]()
	s.Give(s.Take(t.Context()))
	require.NoError(t, all[18].Ctx.Err(), "a canceled span must be evicted before a live one")
	s.Clear()
	require.Zero(t, countLive())
}

package span

import (
	"context"
	"reflect"
	"slices"
)

// A Span is a reusable child of a caller's context.
type Span struct {
	// Ctx is canceled when the caller's context is done or [Span.End] is called.
	Ctx    context.Context
	cancel context.CancelCauseFunc
	parent context.Context
}

// End cancels s.Ctx with the given cause. It has no effect if the context is already canceled.
func (s *Span) End(cause error) { s.cancel(cause) }

// maxIdleSpans is the maximum number of idle spans in a Stock.
const maxIdleSpans = 32

// A Stock is a pool of idle spans, keyed by their parent context. The zero value is an empty pool.
// A Stock is not safe for concurrent use.
//
// Returning a span to the pool does not cancel it, so use spans only for handlers that leave no
// background work tied to their context.
type Stock struct{ idleSpans []*Span } // least recently used first

// Take returns a span derived from ctx, reusing an idle span of the same ctx if there is one.
func (s *Stock) Take(ctx context.Context) *Span {
	// Comparing contexts of other types with == could panic.
	canCompare := reflect.TypeOf(ctx).Kind() == reflect.Pointer || ctx == context.Background()
	for i := len(s.idleSpans) - 1; i >= 0 && canCompare; i-- {
		if p := s.idleSpans[i]; p.parent == ctx {
			s.idleSpans = slices.Delete(s.idleSpans, i, i+1)
			if p.Ctx.Err() == nil {
				return p
			}
			break
		}
	}
	p := &Span{parent: ctx}
	p.Ctx, p.cancel = context.WithCancelCause(ctx)
	return p
}

// Give returns a span that is no longer in use to the pool. A canceled span is discarded. If the
// pool is full, Give cancels and evicts the least recently used span.
func (s *Stock) Give(p *Span) {
	if p.Ctx.Err() != nil {
		return
	}
	if len(s.idleSpans) == maxIdleSpans {
		s.idleSpans = slices.DeleteFunc(s.idleSpans, func(p *Span) bool { return p.Ctx.Err() != nil })
	}
	if len(s.idleSpans) == maxIdleSpans {
		s.idleSpans[0].cancel(nil)
		s.idleSpans = slices.Delete(s.idleSpans, 0, 1)
	}
	s.idleSpans = append(s.idleSpans, p)
}

// Clear cancels and removes all idle spans.
func (s *Stock) Clear() {
	for _, p := range s.idleSpans {
		p.cancel(nil)
	}
	s.idleSpans = nil
}

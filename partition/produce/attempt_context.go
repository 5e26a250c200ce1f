package produce

import (
	"context"
	"sync/atomic"
	"time"
)

// An attemptContext is the context for one attempt or one backoff. Unless it was canceled, it is
// reused for the next one: most batches are small, and a new context would cost more than the rest
// of a send.
type attemptContext struct {
	ctx          context.Context // a child of the producer's context
	cancel       context.CancelFunc
	timer        *time.Timer
	stops        []func() bool   // stop watching the records' contexts
	soleDone     <-chan struct{} // Done channel shared by all records of the last batch; nil if they differed
	keepWatching bool            // soleDone occurred twice in a row, so it stays watched between uses
}

// A contextCache provides the contexts for the consecutive attempts and backoffs of one sender.
type contextCache struct {
	parent context.Context // canceled when the producer aborts
	cached *attemptContext // nil if begin must create a new one
}

// begin returns a context that ends after timeout, when the contexts of all records of b have
// ended, or when the producer aborts. The caller must call end before calling begin again.
func (s *contextCache) begin(b *batch, timeout time.Duration) context.Context {
	w, soleDone := s.cached, b.soleContextDone()
	if w != nil && w.keepWatching && w.soleDone != soleDone && !w.unwatch() {
		w.cancel() // the previously watched context is about to cancel it
		w = nil
	}
	if w == nil {
		w = new(attemptContext)
		w.ctx, w.cancel = context.WithCancel(s.parent)
		w.timer = time.AfterFunc(timeout, w.cancel)
		s.cached = w
	} else {
		w.timer.Reset(timeout)
	}
	repeated := soleDone != nil && w.soleDone == soleDone
	if !b.uncancelable && !(repeated && w.keepWatching) {
		w.watch(b.contexts)
	}
	w.soleDone, w.keepWatching = soleDone, repeated
	return w.ctx
}

// soleContextDone returns the Done channel of the context that all records of b share, or nil if
// there is no such cancelable context.
func (b *batch) soleContextDone() <-chan struct{} {
	if b.uncancelable || len(b.contexts) != 1 {
		return nil
	}
	return b.contexts[0].done
}

// watch arranges for w to be canceled once all the given contexts have ended.
func (w *attemptContext) watch(contexts []recordContext) {
	ended := w.cancel
	if len(contexts) > 1 {
		left := new(atomic.Int64)
		left.Store(int64(len(contexts)))
		ended = func() {
			if left.Add(-1) == 0 {
				w.cancel()
			}
		}
	}
	for _, c := range contexts {
		w.stops = append(w.stops, context.AfterFunc(c.ctx, ended))
	}
}

// end finishes the use of the context that begin returned. A context that has been canceled, or is
// about to be, is not reused.
func (s *contextCache) end() {
	w := s.cached
	reusable := w.timer.Stop()
	if !w.keepWatching {
		reusable = w.unwatch() && reusable
	}
	if !reusable || w.ctx.Err() != nil {
		s.close()
	}
}

// close releases the cached context.
func (s *contextCache) close() {
	if w := s.cached; w != nil {
		w.unwatch()
		w.cancel()
		s.cached = nil
	}
}

// unwatch stops watching the records' contexts, and reports whether none of them has ended.
func (w *attemptContext) unwatch() bool {
	noneEnded := true
	for _, stop := range w.stops {
		noneEnded = stop() && noneEnded
	}
	clear(w.stops)
	w.stops = w.stops[:0]
	return noneEnded
}

// allCanceled reports whether the contexts of all records have ended.
func (b *batch) allCanceled() bool {
	if b.uncancelable || len(b.contexts) == 0 {
		return false
	}
	for _, c := range b.contexts {
		if c.ctx.Err() == nil {
			return false
		}
	}
	return true
}

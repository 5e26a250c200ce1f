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
	ctx                       context.Context // a child of the producer's context
	cancel                    context.CancelFunc
	timer                     *time.Timer
	stopWatchFuncs            []func() bool   // stop watching the records' contexts
	sharedRecordContextDone   <-chan struct{} // Done channel shared by all records of the last batch; nil if they differed
	keepWatchingSharedContext bool            // the same context was shared twice in a row, so it stays watched between uses
}

// An attemptContextCache provides the contexts for the consecutive attempts and backoffs of one
// sender.
type attemptContextCache struct {
	parent context.Context // canceled when the producer aborts
	cached *attemptContext // nil if acquireContext must create a new one
}

// acquireContext returns a context that ends after timeout, when the contexts of all records of b
// have ended, or when the producer aborts. The caller must call releaseContext before calling
// acquireContext again.
func (s *attemptContextCache) acquireContext(b *batch, timeout time.Duration) context.Context {
	w, soleDone := s.cached, b.sharedContextDone()
	if w != nil && w.keepWatchingSharedContext && w.sharedRecordContextDone != soleDone && !w.stopWatchingContexts() {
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
	repeated := soleDone != nil && w.sharedRecordContextDone == soleDone
	if !b.hasUncancelableRecord && !(repeated && w.keepWatchingSharedContext) {
		w.cancelWhenAllContextsEnd(b.recordContexts)
	}
	w.sharedRecordContextDone, w.keepWatchingSharedContext = soleDone, repeated
	return w.ctx
}

// sharedContextDone returns the Done channel of the context that all records of b share, or nil if
// there is no such cancelable context.
func (b *batch) sharedContextDone() <-chan struct{} {
	if b.hasUncancelableRecord || len(b.recordContexts) != 1 {
		return nil
	}
	return b.recordContexts[0].done
}

// cancelWhenAllContextsEnd arranges for w to be canceled once all the given contexts have ended.
func (w *attemptContext) cancelWhenAllContextsEnd(contexts []recordContext) {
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
		w.stopWatchFuncs = append(w.stopWatchFuncs, context.AfterFunc(c.ctx, ended))
	}
}

// releaseContext finishes the use of the context that acquireContext returned. A context that has
// been canceled, or is about to be, is not reused.
func (s *attemptContextCache) releaseContext() {
	w := s.cached
	reusable := w.timer.Stop()
	if !w.keepWatchingSharedContext {
		reusable = w.stopWatchingContexts() && reusable
	}
	if !reusable || w.ctx.Err() != nil {
		s.close()
	}
}

// close releases the cached context.
func (s *attemptContextCache) close() {
	if w := s.cached; w != nil {
		w.stopWatchingContexts()
		w.cancel()
		s.cached = nil
	}
}

// stopWatchingContexts stops watching the records' contexts, and reports whether none of them has
// ended.
func (w *attemptContext) stopWatchingContexts() bool {
	noneEnded := true
	for _, stop := range w.stopWatchFuncs {
		noneEnded = stop() && noneEnded
	}
	clear(w.stopWatchFuncs)
	w.stopWatchFuncs = w.stopWatchFuncs[:0]
	return noneEnded
}

// allRecordsCanceled reports whether the contexts of all records have ended.
func (b *batch) allRecordsCanceled() bool {
	if b.hasUncancelableRecord || len(b.recordContexts) == 0 {
		return false
	}
	for _, c := range b.recordContexts {
		if c.ctx.Err() == nil {
			return false
		}
	}
	return true
}

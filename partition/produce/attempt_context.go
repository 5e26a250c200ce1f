package produce

import (
	"context"
	"time"
)

// An AttemptContext is the context for one attempt or one backoff. Unless it was canceled, it is
// reused for the next one: most batches are small, and a new context would cost more than the rest
// of a send.
type AttemptContext struct {
	context.Context           // a child of the producer's context
	cancel                    context.CancelCauseFunc
	timer                     *time.Timer
	stopWatch                 func() bool       // stops watching the first record context; nil if none is watched
	otherContextsDone         []<-chan struct{} // Done channels of the other record contexts
	onFirstContextEnded       func()            // cancelAfterOtherContexts, bound once
	sharedRecordContextDone   <-chan struct{}   // Done channel shared by all records of the last batch; nil if they differed
	keepWatchingSharedContext bool              // the same context was shared twice in a row, so it stays watched between uses
}

// End cancels w with the given cause. It lets [Cluster.Produce] abort its call without deriving a
// context of its own, and must not be called after Produce has returned.
func (w *AttemptContext) End(cause error) { w.cancel(cause) }

// An attemptContextCache provides the contexts for the consecutive attempts and backoffs of one
// sender.
type attemptContextCache struct {
	parent context.Context // canceled when the producer aborts
	cached *AttemptContext // nil if acquireContext must create a new one
}

// acquireContext returns a context that ends after timeout, when the contexts of all records of b
// have ended, or when the producer aborts. The caller must call releaseContext before calling
// acquireContext again.
func (s *attemptContextCache) acquireContext(b *batch, timeout time.Duration) context.Context {
	w, soleDone := s.cached, b.sharedContextDone()
	if w != nil && w.keepWatchingSharedContext && w.sharedRecordContextDone != soleDone && !w.stopWatchingContexts() {
		w.cancel(nil) // the previously watched context is about to cancel it
		w = nil
	}
	if w == nil {
		w = newAttemptContext(s.parent, timeout)
		s.cached = w
	} else {
		w.timer.Reset(timeout)
	}
	repeated := soleDone != nil && w.sharedRecordContextDone == soleDone
	if !b.hasUncancelableRecord && !(repeated && w.keepWatchingSharedContext) {
		w.cancelWhenAllContextsEnd(b.recordContexts)
	}
	w.sharedRecordContextDone, w.keepWatchingSharedContext = soleDone, repeated
	return w
}

func newAttemptContext(parent context.Context, timeout time.Duration) *AttemptContext {
	w := new(AttemptContext)
	w.Context, w.cancel = context.WithCancelCause(parent)
	w.timer = time.AfterFunc(timeout, func() { w.cancel(nil) })
	w.onFirstContextEnded = w.cancelAfterOtherContexts
	return w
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
// A service often has a context for each record, so the others are watched only after the first has
// ended.
func (w *AttemptContext) cancelWhenAllContextsEnd(contexts []recordContext) {
	if len(contexts) == 0 {
		return
	}
	for _, c := range contexts[1:] {
		w.otherContextsDone = append(w.otherContextsDone, c.done)
	}
	w.stopWatch = context.AfterFunc(contexts[0].ctx, w.onFirstContextEnded)
}

// cancelAfterOtherContexts runs on its own goroutine. Once it has started, w is not reused, and is
// canceled at the end of the attempt.
func (w *AttemptContext) cancelAfterOtherContexts() {
	for _, done := range w.otherContextsDone {
		select {
		case <-done:
		case <-w.Done():
		}
	}
	w.cancel(nil)
}

// releaseContext finishes the use of the context that acquireContext returned. A context that has
// been canceled, or is about to be, is not reused.
func (s *attemptContextCache) releaseContext() {
	w := s.cached
	reusable := w.timer.Stop()
	if !w.keepWatchingSharedContext {
		reusable = w.stopWatchingContexts() && reusable
	}
	if !reusable || w.Err() != nil {
		s.close()
	}
}

// close releases the cached context.
func (s *attemptContextCache) close() {
	if w := s.cached; w != nil {
		w.stopWatchingContexts()
		w.cancel(nil)
		s.cached = nil
	}
}

// stopWatchingContexts stops watching the records' contexts. It returns false if the first one has
// ended, in which case the caller must cancel w.
func (w *AttemptContext) stopWatchingContexts() bool {
	if w.stopWatch == nil {
		return true
	}
	stopped := w.stopWatch()
	w.stopWatch = nil
	if stopped {
		clear(w.otherContextsDone)
		w.otherContextsDone = w.otherContextsDone[:0]
	}
	return stopped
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

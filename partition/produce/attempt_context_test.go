package produce

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAttemptContextIsReusedUntilCanceled(t *testing.T) {
	for _, tt := range []struct {
		name     string
		end      func(one, other context.CancelFunc, p *Producer)
		canceled bool
	}{
		{"nothing", func(_, _ context.CancelFunc, _ *Producer) { time.Sleep(time.Second - 1) }, false},
		{"one context of two", func(one, _ context.CancelFunc, _ *Producer) { one() }, false},
		{"the other context", func(_, other context.CancelFunc, _ *Producer) { other() }, false},
		{"both contexts, one after the other", func(one, other context.CancelFunc, _ *Producer) { one(); synctest.Wait(); other() }, true},
		{"both contexts", func(one, other context.CancelFunc, _ *Producer) { one(); other() }, true},
		{"the timeout", func(_, _ context.CancelFunc, _ *Producer) { time.Sleep(time.Second) }, true},
		{"the producer", func(_, _ context.CancelFunc, p *Producer) { p.abort() }, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startProducer(t, Config{}, newFakeCluster())
				w := attemptContextCache{parent: p.ctx}
				one, endOne := context.WithCancel(t.Context())
				other, endOther := context.WithCancel(t.Context())
				defer endOne()
				defer endOther()
				b := &batch{recordContexts: recordContexts(one, other)}
				first := w.acquireContext(b, time.Second)
				tt.end(endOne, endOther, p)
				synctest.Wait()
				require.Equal(t, tt.canceled, first.Err() != nil)
				w.releaseContext()

				// The first batch's contexts and timeout must not affect the second use.
				second := w.acquireContext(&batch{hasUncancelableRecord: true}, time.Second)
				if tt.name == "nothing" {
					require.Same(t, first, second)
				}
				endOne()
				endOther()
				synctest.Sleep(time.Second - 1)
				require.Equal(t, p.ctx.Err() != nil, second.Err() != nil)
				synctest.Sleep(1)
				require.Error(t, second.Err(), "the second use has its own timeout")
				w.releaseContext()
				require.Nil(t, w.cached)
			})
		})
	}
}

// A record context that is canceled just before releaseContext is called must not cancel the next
// attempt.
func TestLateContextCancellationDoesNotAbortNextSendAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := attemptContextCache{parent: startProducer(t, Config{}, newFakeCluster()).ctx}
		ctx, cancel := context.WithCancel(t.Context())
		first := w.acquireContext(&batch{recordContexts: recordContexts(ctx)}, time.Second)
		cancel() // the AfterFunc runs on its own goroutine, possibly later
		w.releaseContext()
		second := w.acquireContext(&batch{hasUncancelableRecord: true}, time.Second)
		synctest.Wait()
		require.NotSame(t, first, second)
		require.NoError(t, second.Err())
		w.releaseContext()
	})
}

// An afterFuncCountingContext counts its active AfterFunc registrations and their total number.
type afterFuncCountingContext struct {
	context.Context
	activeWatches, totalWatches int
}

func (c *afterFuncCountingContext) AfterFunc(f func()) func() bool {
	c.activeWatches, c.totalWatches = c.activeWatches+1, c.totalWatches+1
	stop := context.AfterFunc(c.Context, f)
	return func() bool { c.activeWatches--; return stop() }
}

// Value hides the embedded context, which package context would otherwise watch directly instead of
// calling AfterFunc.
func (c *afterFuncCountingContext) Value(any) any { return nil }

// A context that is used for consecutive batches stays watched until another context is used or the
// producer is closed.
func TestContextSharedByConsecutiveBatchesIsRegisteredOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, err := New(Config{}, asCluster(newFakeCluster()))
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		long := &afterFuncCountingContext{Context: ctx}
		send := func(ctx context.Context) {
			_, err := p.SendSync(ctx, newRecord("v"))
			require.NoError(t, err)
		}
		send(context.Background()) // the first call also looks up the topic
		for n, want := range []afterFuncCountingContext{{long, 0, 1}, {long, 1, 2}, {long, 1, 2}} {
			send(long)
			require.Equal(t, []int{want.activeWatches, want.totalWatches}, []int{long.activeWatches, long.totalWatches}, n)
		}
		other := &afterFuncCountingContext{Context: t.Context()}
		send(other)
		require.Zero(t, long.activeWatches)
		require.Zero(t, other.activeWatches, "a context that was used once is not kept watched")
		send(long)
		send(long)
		require.Equal(t, 1, long.activeWatches)

		cancel() // must not affect sends with other contexts
		send(other)
		synctest.Wait()
		send(other)
		require.Equal(t, 1, other.activeWatches)
		require.NoError(t, p.Close(t.Context()))
		require.Zero(t, other.activeWatches)
	})
}

// The application and the client may close a producer concurrently, and both calls wait for the
// shutdown.
func TestCloseIsSafeToCallConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, err := New(Config{}, asCluster(newFakeCluster()))
		require.NoError(t, err)
		ctx := &afterFuncCountingContext{Context: t.Context()}
		for range 3 {
			_, err := p.SendSync(ctx, newRecord("v"))
			require.NoError(t, err)
		}
		require.Equal(t, 1, ctx.activeWatches)
		var closing sync.WaitGroup
		for range 4 {
			closing.Go(func() { _ = p.Close(t.Context()) })
		}
		closing.Wait()
		require.Zero(t, ctx.activeWatches)
	})
}

func recordContexts(all ...context.Context) (out []recordContext) {
	for _, ctx := range all {
		out = append(out, recordContext{ctx, ctx.Done()})
	}
	return out
}

// A context that stays watched cancels its own batches, but no others.
func TestCanceledContextAbortsOnlyItsOwnBatches(t *testing.T) {
	for _, tt := range []struct {
		name  string
		own   bool // the batch uses the watched context
		early bool // the watched context ends before the attempt begins
		wait  bool // and its AfterFunc has already run
	}{
		{"own batch", true, false, false},
		{"other batch, canceled during the attempt", false, false, false},
		{"other batch, canceled just before the attempt", false, true, false},
		{"other batch, canceled long before the attempt", false, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := attemptContextCache{parent: startProducer(t, Config{}, newFakeCluster()).ctx}
				long, end := context.WithCancel(t.Context())
				for range 3 {
					w.acquireContext(&batch{recordContexts: recordContexts(long)}, time.Second)
					w.releaseContext()
				}
				b := &batch{recordContexts: recordContexts(t.Context())}
				if tt.own {
					b.recordContexts = recordContexts(long)
				}
				if tt.early {
					end()
				}
				if tt.wait {
					synctest.Wait()
				}
				ctx := w.acquireContext(b, time.Second)
				end()
				synctest.Wait()
				require.Equal(t, tt.own, ctx.Err() != nil)
				w.releaseContext()
				w.close()
			})
		})
	}
}

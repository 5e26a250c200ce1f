package transporttest_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/transporttest"
)

func TestFaultInjectorWithoutFaultsPassesConformanceSuite(t *testing.T) {
	transporttest.Run(t, func(*testing.T) transport.Transport {
		return transporttest.NewFaulty(transport.NewNetwork(), transporttest.Plan{})
	})
}

func TestFaultInjectorPassesConformanceSuiteWhenDelayingOrDisabled(t *testing.T) {
	transporttest.RunInBubble(t, func(*testing.T) transport.Transport {
		return transporttest.NewFaulty(transport.NewNetwork(), transporttest.Plan{Seed: 3, Delay: time.Microsecond})
	})
	transporttest.RunInBubble(t, func(*testing.T) transport.Transport {
		f := transporttest.NewFaulty(transport.NewNetwork(), transporttest.Plan{LoseRequest: 1, LoseAnswer: 1, Repeat: 1})
		f.Heal()
		return f
	})
}

// A callOutcome records the result of one call through a Faulty transport.
type callOutcome struct {
	handled   bool
	responded bool
	elapsed   time.Duration
}

// runCallsWithFaultPlan makes 300 sequential calls under plan. It returns their outcomes and the
// total number of handler invocations.
func runCallsWithFaultPlan(t *testing.T, plan transporttest.Plan) (outcomes []callOutcome, handled int) {
	synctest.Test(t, func(t *testing.T) {
		faulty := transporttest.NewFaulty(transport.NewNetwork(), plan)
		var mu sync.Mutex
		runs := make(map[string]int)
		b, err := faulty.Join("b", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			mu.Lock()
			defer mu.Unlock()
			runs[string(req.Head)]++
			handled++
			return req, errors.New("an error counts as a response")
		})
		require.NoError(t, err)
		a, err := faulty.Join("a", nopHandler)
		require.NoError(t, err)
		for i := range 300 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			start, head := time.Now(), string(rune(i))
			_, err := a.Call(ctx, "b", transport.Frame{Kind: 1, Head: []byte(head)})
			_, responded := errors.AsType[*transport.RemoteError](err)
			if !responded {
				require.ErrorIs(t, err, context.DeadlineExceeded)
			}
			cancel()
			mu.Lock()
			outcomes = append(outcomes, callOutcome{runs[head] > 0, responded, time.Since(start)})
			mu.Unlock()
		}
		require.NoError(t, a.Close())
		require.NoError(t, b.Close())
	})
	return outcomes, handled
}

func nopHandler(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
	return transport.Frame{}, nil
}

func TestFaultInjectorAppliesConfiguredFaults(t *testing.T) {
	count := func(outcomes []callOutcome, f func(callOutcome) bool) (n int) {
		for _, o := range outcomes {
			if f(o) {
				n++
			}
		}
		return n
	}
	responded := func(o callOutcome) bool { return o.responded }
	handled := func(o callOutcome) bool { return o.handled }

	t.Run("lost requests are not handled", func(t *testing.T) {
		got, runs := runCallsWithFaultPlan(t, transporttest.Plan{Seed: 1, LoseRequest: 0.5})
		require.InDelta(t, 150, runs, 50)
		require.Equal(t, runs, count(got, responded))
	})
	t.Run("requests are handled even if their responses are lost", func(t *testing.T) {
		got, runs := runCallsWithFaultPlan(t, transporttest.Plan{Seed: 1, LoseAnswer: 0.5})
		require.Equal(t, 300, runs)
		require.InDelta(t, 150, count(got, responded), 50)
		require.Equal(t, 300, count(got, handled))
	})
	t.Run("a duplicated request is handled twice and returns one response", func(t *testing.T) {
		got, runs := runCallsWithFaultPlan(t, transporttest.Plan{Seed: 1, Repeat: 1, Delay: time.Second})
		require.Equal(t, 300, count(got, responded))
		require.InDelta(t, 600, runs, 5) // Close cancels the last few duplicates
	})
	t.Run("the duplicate of a lost request is still handled", func(t *testing.T) {
		got, runs := runCallsWithFaultPlan(t, transporttest.Plan{Seed: 1, LoseRequest: 1, Repeat: 1})
		require.Zero(t, count(got, responded))
		require.Equal(t, 300, runs)
	})
	t.Run("delays are within the plan", func(t *testing.T) {
		got, _ := runCallsWithFaultPlan(t, transporttest.Plan{Seed: 1, Delay: time.Second})
		require.Zero(t, count(got, func(o callOutcome) bool { return o.elapsed > 2*time.Second }))
		require.Greater(t, count(got, func(o callOutcome) bool { return o.elapsed > time.Second }), 50)
	})
}

func TestInjectedFaultsAreDeterministicPerSeed(t *testing.T) {
	plan := transporttest.Plan{Seed: 7, LoseRequest: 0.2, LoseAnswer: 0.2, Repeat: 0.2, Delay: time.Second}
	first, _ := runCallsWithFaultPlan(t, plan)
	second, _ := runCallsWithFaultPlan(t, plan)
	require.Equal(t, first, second)
	plan.Seed++
	other, _ := runCallsWithFaultPlan(t, plan)
	require.NotEqual(t, first, other)
}

func TestCloseAbortsLostAndDuplicatedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faulty := transporttest.NewFaulty(transport.NewNetwork(),
			transporttest.Plan{LoseRequest: 1, Repeat: 1, Delay: time.Hour})
		a, err := faulty.Join("", nil)
		require.NoError(t, err)
		result := make(chan error, 1)
		go func() {
			_, err := a.Call(context.Background(), "b", transport.Frame{Kind: 1})
			result <- err
		}()
		synctest.Wait()
		start := time.Now()
		require.NoError(t, a.Close())
		require.ErrorIs(t, <-result, transport.ErrClosed)
		require.Zero(t, time.Since(start))
		_, err = a.Call(context.Background(), "b", transport.Frame{Kind: 1})
		require.ErrorIs(t, err, transport.ErrClosed)
	})
}

// The original request is dropped, so only its duplicate reaches the handler.
func TestCloseWaitsForDuplicatedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faulty := transporttest.NewFaulty(transport.NewNetwork(), transporttest.Plan{LoseRequest: 1, Repeat: 1})
		var returned atomic.Bool
		b, err := faulty.Join("b", func(ctx context.Context, _ transport.Addr, _ transport.Frame) (transport.Frame, error) {
			<-ctx.Done()
			time.Sleep(time.Second)
			returned.Store(true)
			return transport.Frame{}, nil
		})
		require.NoError(t, err)
		a, err := faulty.Join("", nil)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = a.Call(ctx, "b", transport.Frame{Kind: 1})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.False(t, returned.Load(), "the duplicate must outlive the original call")
		require.NoError(t, a.Close())
		require.True(t, returned.Load())
		require.NoError(t, b.Close())
	})
}

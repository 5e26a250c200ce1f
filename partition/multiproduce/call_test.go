package multiproduce

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
)

var (
	errRefused = errors.New("refused")
	errBroken  = errors.New("broken")
)

// A link connects a Call to a Leader. fail returns the error of the next request, or nil.
type link struct {
	leader *Leader
	fail   func() error
}

func (l link) send(handle func() Response) (Response, error) {
	err := l.fail()
	if err == errRefused {
		return Response{}, err
	}
	resp := handle()
	if err != nil {
		return Response{}, err
	}
	return resp, nil
}

func (l link) Produce(ctx context.Context, req Request, batches [][]byte) (Response, error) {
	return l.send(func() Response { return l.leader.Produce(ctx, req, batches, allowAll) })
}

func (l link) Await(ctx context.Context, req AwaitRequest) (Response, error) {
	return l.send(func() Response { return l.leader.Await(ctx, req) })
}

func TestCallTakesBatchesWithinLimits(t *testing.T) {
	var c Call
	require.True(t, c.Fits(make([]byte, 100), 1), "the first batch")
	require.False(t, c.Fits(make([]byte, MaxBytes+1), 2*MaxBytes))
	c.Add(partFor(0), make([]byte, 100), nil)
	require.True(t, c.Fits(make([]byte, 100), 200))
	require.False(t, c.Fits(make([]byte, 101), 200))
	require.False(t, c.Fits(make([]byte, MaxBytes-99), 2*MaxBytes))
	for p := 1; p < MaxParts; p++ {
		require.True(t, c.Fits(nil, 200))
		c.Add(partFor(p), nil, nil)
	}
	require.False(t, c.Fits(nil, 200))
}

func TestCallEndsWhenItsLastPartIsGivenUp(t *testing.T) {
	withLeader(t, []time.Duration{never, never}, func(t *testing.T, l *Leader, node *fakeNode) {
		var c Call
		first := c.Add(partFor(0), nil, nil)
		second := c.Add(partFor(1), nil, nil)
		go c.Run(t.Context(), link{l, func() error { return nil }})
		_, err := first.Wait(endedContext)
		require.ErrorIs(t, err, context.Canceled)
		require.Contains(t, node.waitingPartitions(), 1)
		_, err = second.Wait(endedContext)
		require.ErrorIs(t, err, context.Canceled)
	})
}

// Each part of a call must end as a request of its own would, whatever happens to the others.
func TestModelOfCallAndLeader(t *testing.T) {
	first, n := sample.SeedRange(t, 1, 300)
	for seed := first; seed < first+uint64(n) && !t.Failed(); seed++ {
		synctest.Test(t, func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("seed %d", seed)
				}
			})
			runModel(t, rand.New(rand.NewPCG(seed, 0)))
		})
	}
}

func runModel(t *testing.T, rng *rand.Rand) {
	duration := func() time.Duration {
		scales := []time.Duration{Linger, 10 * Linger, timeout / 2}
		if rng.IntN(8) == 0 {
			return never
		}
		return time.Duration(rng.Int64N(int64(scales[rng.IntN(len(scales))])))
	}
	node := new(fakeNode)
	for range 1 + rng.IntN(12) {
		node.partitions = append(node.partitions, behavior{rng.IntN(2) == 0, duration()})
	}
	l := NewLeader(node, processMemory)
	failure := []error{nil, nil, errRefused, errBroken}[rng.IntN(4)]
	failsAt := rng.IntN(4)
	requests := 0
	fail := func() error {
		requests++
		if requests-1 == failsAt {
			return failure
		}
		return nil
	}

	var c Call
	var parts []*Part
	for p := range node.partitions {
		parts = append(parts, c.Add(partFor(p), nil, func() {}))
	}
	began := time.Now()
	var all sync.WaitGroup
	for p, part := range parts {
		canceledAfter := never
		if rng.IntN(4) == 0 {
			canceledAfter = duration()
		}
		all.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), canceledAfter)
			defer cancel()
			resp, err := part.Wait(ctx)
			takes := node.partitions[p].takes
			assert.LessOrEqual(t, time.Since(began), min(canceledAfter, takes+Linger, timeout+Linger))
			switch {
			case errors.Is(err, errRefused):
				assert.Zero(t, node.appends.Load(), "a part that was sent is reported as refused")
			case err != nil:
				assert.True(t, failure != nil || ctx.Err() != nil, "%v", err)
			case takes == never:
				assert.Equal(t, partition.TimedOut, resp.Code)
			default:
				assert.Equal(t, partition.ProduceResponse{First: firstOffset(p)}, resp)
				assert.GreaterOrEqual(t, time.Since(began), takes)
			}
		})
	}
	c.Run(t.Context(), link{l, fail})
	all.Wait()
	require.LessOrEqual(t, int(node.appends.Load()), len(parts))
	time.Sleep(timeout)
	requireIdle(t, l, node)
}

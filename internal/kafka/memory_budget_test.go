package kafka

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

// A slowReader is a reader that sleeps for its duration in each Read.
type slowReader time.Duration

func (s slowReader) Read(b []byte) (int, error) {
	time.Sleep(time.Duration(s))
	return len(b), nil
}

func TestConcurrentRequestsNeverDeadlockOnMemoryBudget(t *testing.T) {
	sample.Heavy(t)
	const size = 1 << 20
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			budget, rng := newMemoryBudget(size), rand.New(rand.NewPCG(seed, 0))
			var requests sync.WaitGroup
			for range 40 {
				n, weight, delay := 1+rng.IntN(size/2), rng.IntN(size/2), time.Duration(1+rng.IntN(9))*time.Millisecond
				requests.Go(func() {
					var res memoryReservation
					defer budget.resizeReservation(&res, 0)
					_, err := budget.readRequest(t.Context(), &res, slowReader(delay), n)
					assert.NoError(t, err)
					assert.NoError(t, budget.reserve(t.Context(), &res, memoryClaim{bytes: weight}))
					budget.mu.Lock()
					assert.LessOrEqual(t, budget.usedBytes, size)
					budget.mu.Unlock()
					time.Sleep(delay)
				})
			}
			requests.Wait()
			require.Zero(t, budget.usedBytes)
			require.Zero(t, budget.undecodedRequestBytes)
		})
	}
}

func TestStalledLargeRequestsDoNotDelayOrdinaryOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := newMemoryBudget(32 << 20)
		stalled, hangUp := io.Pipe()
		var requests sync.WaitGroup
		defer requests.Wait()
		defer hangUp.Close()
		for range 10 {
			requests.Go(func() {
				var res memoryReservation
				defer budget.resizeReservation(&res, 0)
				_, err := budget.readRequest(t.Context(), &res, io.MultiReader(io.LimitReader(slowReader(0), 2<<20), stalled), 4<<20)
				assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
			})
			synctest.Wait()
		}
		began := time.Now()
		_, err := budget.readRequest(t.Context(), new(memoryReservation), slowReader(0), maxRequestBytes)
		require.NoError(t, err)
		require.Zero(t, time.Since(began))
	})
}

func TestRequestsWaitWhileResponsesExceedMemoryBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := newMemoryBudget(100)
		var response memoryReservation
		budget.resizeReservation(&response, 150)
		require.ErrorIs(t, budget.reserve(t.Context(), new(memoryReservation), memoryClaim{bytes: 1}), errMemoryExhausted)
		time.AfterFunc(time.Second, func() { budget.resizeReservation(&response, 0) })
		require.NoError(t, budget.reserve(t.Context(), new(memoryReservation), memoryClaim{bytes: 100}))
	})
}

func TestMemoryIsReservedAsBytesArrive(t *testing.T) {
	budget := newMemoryBudget(memoryBudgetBytes)
	var res memoryReservation
	_, err := budget.readRequest(t.Context(), &res, bytes.NewReader(make([]byte, 1000)), maxProduceBytes)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.Equal(t, initialReadBufferBytes, budget.usedBytes)
	budget.resizeReservation(&res, 0)

	whole := bytes.Repeat([]byte{1, 2, 3}, initialReadBufferBytes)
	b, err := budget.readRequest(t.Context(), &res, bytes.NewReader(whole), len(whole))
	require.NoError(t, err)
	require.Equal(t, whole, b)
	require.Equal(t, len(whole), budget.usedBytes)
	require.NoError(t, budget.reserve(t.Context(), &res, memoryClaim{bytes: memoryBudgetBytes - res.bytes}))
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("closed"))
	require.EqualError(t, budget.reserve(ctx, new(memoryReservation), memoryClaim{bytes: 1}), "closed", "the budget is exhausted")
}

func TestScaledBudgetServesOversizedRequestsOneAtATime(t *testing.T) {
	const size, divisor = 128 << 10, 8
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			budget, rng := &memoryBudget{limitBytes: size, divisor: divisor}, rand.New(rand.NewPCG(seed, 0))
			var requests sync.WaitGroup
			var held atomic.Int64
			for range 40 {
				n, weight := 1+rng.IntN(size*divisor/2>>rng.IntN(6)), rng.IntN(size*divisor/2>>rng.IntN(6))
				requests.Go(func() {
					var m requestMemory
					defer budget.release(&m)
					_, err := budget.readPooledRequest(t.Context(), &m, slowReader(time.Millisecond), n)
					assert.NoError(t, err)
					assert.NoError(t, budget.reserve(t.Context(), &m.memoryReservation, memoryClaim{bytes: weight}))
					assert.LessOrEqual(t, held.Add(int64(m.bytes)), int64(size+size*divisor))
					time.Sleep(10 * time.Millisecond)
					held.Add(-int64(m.bytes))
				})
			}
			requests.Wait()
			require.Zero(t, budget.usedBytes)
			require.Zero(t, budget.undecodedRequestBytes)
			require.False(t, budget.hasOversizedRequest)
		})
	}
}

func TestOversizedRequestDoesNotDelayOrdinaryOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, largest := newScaledMemoryBudget(256<<20), memoryClaim{bytes: memoryBudgetBytes / 2}
		var fetch memoryReservation
		require.NoError(t, budget.reserve(t.Context(), &fetch, largest))
		require.NoError(t, budget.reserve(t.Context(), new(memoryReservation), memoryClaim{bytes: 16 << 20}))
		require.ErrorIs(t, budget.reserve(t.Context(), new(memoryReservation), largest), errMemoryExhausted)
		budget.resizeReservation(&fetch, 1<<20) // it is decoded, and waits for records
		require.NoError(t, budget.reserve(t.Context(), new(memoryReservation), largest))
		require.Equal(t, 17<<20, budget.usedBytes)
	})
}

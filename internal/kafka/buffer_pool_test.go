package kafka

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// readPooled reads a request of n bytes into a buffer that may be reused.
func readPooled(t *testing.T, budget *memoryBudget, n int) *requestMemory {
	t.Helper()
	m, want := &requestMemory{reusable: true}, randomBytes(n)
	got, err := budget.readPooledRequest(t.Context(), m, bytes.NewReader(want), n)
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, got))
	require.Equal(t, cap(got), m.bytes, "the whole buffer is charged")
	return m
}

func TestPooledBufferIsReusedUntilItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := newMemoryBudget(memoryBudgetBytes)
		m := readPooled(t, budget, 100<<10)
		first := &m.buffer[0]
		budget.release(m)
		m = readPooled(t, budget, 120<<10)
		require.Same(t, first, &m.buffer[0])
		require.NotSame(t, first, &readPooled(t, budget, 120<<10).buffer[0], "the buffer is in use")
		budget.release(m)
		time.Sleep(idleBufferLifetime + 1)
		require.NotSame(t, first, &readPooled(t, budget, 120<<10).buffer[0])
	})
}

func TestIdleBuffersYieldToReservations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, size = 1 << 20, 64 << 10
		budget := newMemoryBudget(limit)
		a, b := readPooled(t, budget, size), readPooled(t, budget, size)
		budget.release(a)
		require.Equal(t, size, budget.buffers.idleBytes)
		var other memoryReservation
		require.NoError(t, budget.reserve(t.Context(), &other, memoryClaim{bytes: limit - size}))
		require.Zero(t, budget.buffers.idleBytes)
		budget.resizeReservation(&other, limit)
		budget.release(b)
		require.Zero(t, budget.buffers.idleBytes)
	})
}

func TestStalledRequestsClaimFewIdleBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 2 * initialReadBufferBytes
		budget := newMemoryBudget(16 * size)
		a, b := readPooled(t, budget, size), readPooled(t, budget, size)
		budget.release(a)
		budget.release(b)
		for _, want := range []int{size, initialReadBufferBytes} {
			var m requestMemory
			_, err := budget.readPooledRequest(t.Context(), &m, bytes.NewReader([]byte{0}), size)
			require.ErrorIs(t, err, io.ErrUnexpectedEOF)
			require.Equal(t, want, m.bytes)
		}
		require.Equal(t, size, budget.buffers.idleBytes)
		readPooled(t, budget, size)
		require.Zero(t, budget.buffers.idleBytes, "a request that is read in steps ends in an idle buffer")
	})
}

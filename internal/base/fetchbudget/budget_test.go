package fetchbudget

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	mib   = 1 << 20
	limit = 16 * mib
)

func newReservation(b *Budget) *Reservation { return b.NewClient(func() {}).NewReservation() }

func hold(t *testing.T, b *Budget, bytes int) *Reservation {
	t.Helper()
	r := newReservation(b)
	require.True(t, r.Charge(bytes))
	return r
}

// fill reserves the whole budget, in pieces of 2 MiB.
func fill(t *testing.T, b *Budget) (holders []*Reservation) {
	for range 8 {
		holders = append(holders, hold(t, b, 2*mib))
	}
	return holders
}

// await has r denied the bytes, and returns the result of its wait.
func await(t *testing.T, r *Reservation, bytes int) <-chan bool {
	t.Helper()
	require.False(t, r.Charge(bytes))
	done := make(chan bool, 1)
	go func() { done <- r.Await(t.Context()) }()
	synctest.Wait()
	return done
}

func TestBudgetIsInProportionToTheMemory(t *testing.T) {
	for memory, want := range map[int64]int{64 * mib: limit, 256 * mib: limit, 2048 * mib: 128 * mib, math.MaxInt64: 1024 * mib} {
		require.Equal(t, want, ForMemory(memory).limitBytes)
	}
	r := newReservation(New(limit))
	require.EqualValues(t, 2*mib, r.LimitBytes(math.MaxInt32))
	require.EqualValues(t, 5, r.LimitBytes(5))
}

func TestWaitersAreServedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limit)
		holders := fill(t, b)
		first := await(t, newReservation(b), 4*mib)
		holders[0].Release()
		second := await(t, newReservation(b), mib) // it would fit
		require.True(t, hold(t, b, 16<<10).client.HasWaiters(), "a small response does not wait")
		require.Empty(t, first)
		require.Empty(t, second)
		holders[1].Release()
		require.True(t, <-first)
		synctest.Wait()
		require.Empty(t, second)
		holders[2].Release()
		require.True(t, <-second)
		require.False(t, holders[2].client.HasWaiters())
	})
}

func TestCanceledWaiterUnblocksThoseBehindIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := New(limit), time.Now()
		fill(t, b)[0].Release()
		ctx, cancel := context.WithCancel(t.Context())
		r := newReservation(b)
		require.False(t, r.Charge(4*mib))
		var wg sync.WaitGroup
		wg.Go(func() { r.Await(ctx) })
		synctest.Wait()
		second := await(t, newReservation(b), mib)
		cancel()
		require.True(t, <-second)
		wg.Wait()
		require.True(t, r.Denied())
		require.Zero(t, time.Since(start))
	})
}

func TestOversizedResponsesAreServedOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limit)
		first, second := hold(t, b, mib), newReservation(b)
		require.True(t, first.Charge(49*mib))
		turn := await(t, second, 4*mib+1)
		fill(t, b) // ordinary responses do not wait for either
		require.True(t, first.Charge(mib))
		require.False(t, first.Charge(50*mib))
		require.Empty(t, turn)
		first.Release()
		require.True(t, <-turn)
		require.True(t, second.Charge(4*mib+1))
	})
}

func TestDenialLastsUntilTheNextTurn(t *testing.T) {
	b := New(limit)
	holders := fill(t, b)
	r := holders[0]
	require.False(t, r.Charge(1))
	r.Release()
	require.True(t, r.Charge(limit), "a closed reservation counts nothing")
	require.Zero(t, r.ChargedBytes())
	r.Open()
	require.False(t, r.Charge(1))
	holders[1].Release()
	require.True(t, r.Await(t.Context()))
	require.False(t, r.Denied())
	require.True(t, r.Charge(2*mib+1))
}

func TestClientKeepsItsPositionAfterATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := New(limit), time.Now()
		holder, client := hold(t, b, limit), b.NewClient(func() {})
		require.False(t, <-await(t, client.NewReservation(), limit))
		require.Equal(t, MaxWait, time.Since(start))
		other, retry := newReservation(b), client.NewReservation()
		otherTurn, retryTurn := await(t, other, limit), await(t, retry, limit)
		holder.Release()
		require.True(t, <-retryTurn)

		next := await(t, client.NewReservation(), limit)
		retry.Release()
		require.True(t, <-otherTurn, "a turn uses the position up")
		other.Release()
		require.True(t, <-next)
	})
}

func TestUnusedMemoryIsReleasedEarly(t *testing.T) {
	b := New(limit)
	reserved := func() int { return b.queues[ordinary].reservedBytes }
	holders := fill(t, b)
	r := newReservation(b)
	require.False(t, r.Charge(mib))
	holders[0].Discard()
	require.True(t, r.Await(t.Context()))
	require.True(t, r.Charge(mib))
	r.Discard()
	require.Equal(t, limit, reserved(), "a turn remains")
	require.True(t, r.Charge(mib))
	r.StartSending(mib)
	require.Equal(t, limit-mib, reserved())
	holders[1].StartSending(mib / 2)
	require.Equal(t, limit-2*mib, reserved())

	large := hold(t, b, limit)
	large.StartSending(2 * mib)
	require.Equal(t, limit-2*mib, reserved(), "it does not fit, so it stays oversized")
	large.StartSending(mib)
	require.Equal(t, limit, reserved())
	hold(t, b, limit)
}

func TestOnlyStalledClientsAreDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limit)
		var disconnected []string
		reserve := func(name string) *Reservation {
			r := b.NewClient(func() { disconnected = append(disconnected, name) }).NewReservation()
			require.True(t, r.Charge(4*mib))
			return r
		}
		stalled, slow, late := reserve("stalled"), reserve("slow"), reserve("late")
		reserve("still reading from disk")
		stalled.StartSending(4 * mib)
		slow.StartSending(4 * mib)
		time.Sleep(StallTimeout - 2*MaxWait)
		require.False(t, <-await(t, newReservation(b), mib))
		require.Empty(t, disconnected)
		slow.client.Progress()
		late.StartSending(4 * mib)
		require.False(t, <-await(t, newReservation(b), mib))
		require.Equal(t, []string{"stalled"}, disconnected)
	})
}

func TestRandomReadersFinishWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limit)
		var inUse [2]atomic.Int64
		var wg sync.WaitGroup
		for seed := range uint64(40) {
			wg.Go(func() {
				random, client := rand.New(rand.NewPCG(seed, 0)), b.NewClient(func() { t.Error("disconnected") })
				for range 20 {
					r, size := client.NewReservation(), mib+random.IntN(mib<<random.IntN(6))
					for !r.Charge(mib) || !r.Charge(size-mib) {
						r.Await(t.Context())
					}
					r.StartSending(size)
					class, weight := b.classOf(size), int64(size)
					if class == oversized {
						weight = limit
					}
					if inUse[class].Add(weight) > limit {
						t.Errorf("class %d exceeds its limit", class)
					}
					time.Sleep(time.Duration(1+random.IntN(500)) * time.Millisecond)
					inUse[class].Add(-weight)
					r.Release()
				}
			})
		}
		wg.Wait()
		for _, q := range b.queues {
			require.Zero(t, q.reservedBytes)
			require.Empty(t, q.holders)
		}
	})
}

func TestWaitersOfOneClientAreServedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limit)
		holder := hold(t, b, limit)
		client := b.NewClient(func() {})
		first := await(t, client.NewReservation(), limit)
		second := await(t, client.NewReservation(), limit)
		holder.Release()
		require.True(t, <-first)
		require.False(t, <-second)
	})
}

func TestOversizedTurnAdmitsLargerBatchThanWasDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(limit)
		holder := hold(t, b, limit)
		r := newReservation(b)
		turn := await(t, r, 5*mib)
		holder.Release()
		require.True(t, <-turn)
		require.True(t, r.Charge(6*mib))
		require.Equal(t, 6*mib, r.ChargedBytes())
	})
}

func TestSmallResponseStaysFreeWhileItIsSent(t *testing.T) {
	b := New(limit)
	r := hold(t, b, FreeBytes)
	r.StartSending(FreeBytes)
	require.Zero(t, b.queues[ordinary].reservedBytes)
	require.Zero(t, r.sendingSince, "the stall timeout does not apply")
}

func TestOnlyProxyReservationIsProxy(t *testing.T) {
	client := New(limit).NewClient(func() {})
	require.True(t, client.NewProxyReservation().IsProxy())
	require.False(t, client.NewReservation().IsProxy())

	var unlimited *Client
	require.Nil(t, unlimited.NewProxyReservation())
	require.False(t, unlimited.NewProxyReservation().IsProxy())
}

package kafka

import (
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A slowSender takes that long to fill each buffer.
type slowSender time.Duration

func (s slowSender) Read(b []byte) (int, error) {
	time.Sleep(time.Duration(s))
	return len(b), nil
}

func TestOverlappingRequestsNeverDeadlock(t *testing.T) {
	const size = 1 << 20
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			r, rng := newRoom(size), rand.New(rand.NewPCG(seed, 0))
			var requests sync.WaitGroup
			for range 40 {
				n, weight, delay := 1+rng.IntN(size/2), rng.IntN(size/2), time.Duration(1+rng.IntN(9))*time.Millisecond
				requests.Go(func() {
					var l lease
					defer r.resize(&l, 0)
					_, err := r.read(t.Context(), &l, slowSender(delay), n)
					assert.NoError(t, err)
					assert.NoError(t, r.take(t.Context(), &l, claim{bytes: weight}))
					r.mu.Lock()
					assert.LessOrEqual(t, r.used, size)
					r.mu.Unlock()
					time.Sleep(delay)
				})
			}
			requests.Wait()
			require.Zero(t, r.used)
			require.Zero(t, r.raw)
		})
	}
}

func TestStalledLargeRequestsDoNotDelayOrdinaryOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(32 << 20)
		stalled, hangUp := io.Pipe()
		var requests sync.WaitGroup
		defer requests.Wait()
		defer hangUp.Close()
		for range 10 {
			requests.Go(func() {
				var l lease
				defer r.resize(&l, 0)
				_, err := r.read(t.Context(), &l, io.MultiReader(io.LimitReader(slowSender(0), 2<<20), stalled), 4<<20)
				assert.ErrorIs(t, err, io.ErrUnexpectedEOF)
			})
			synctest.Wait()
		}
		began := time.Now()
		_, err := r.read(t.Context(), new(lease), slowSender(0), maxOther)
		require.NoError(t, err)
		require.Zero(t, time.Since(began))
	})
}

func TestRequestsWaitWhileResponsesExceedBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(100)
		var response lease
		r.resize(&response, 150)
		require.ErrorIs(t, r.take(t.Context(), new(lease), claim{bytes: 1}), errFull)
		time.AfterFunc(time.Second, func() { r.resize(&response, 0) })
		require.NoError(t, r.take(t.Context(), new(lease), claim{bytes: 100}))
	})
}

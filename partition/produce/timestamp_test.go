package produce

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimestampMatchesWallClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := timestampClock{start: time.Now()}
		require.EqualValues(t, 5, s.timestamp(5), "an explicit timestamp is kept")
		for range 10_000 {
			time.Sleep(rand.N(300 * time.Microsecond))
			require.Equal(t, time.Now().UnixMilli(), s.timestamp(Now))
		}
	})
}

// A timestamp lies between the wall clock readings before and after the call, so a consumer that
// seeks to a time finds every record sent from then on.
func TestTimestampMatchesWallClockUnderConcurrency(t *testing.T) {
	s := timestampClock{start: time.Now()}
	var senders sync.WaitGroup
	for range 4 {
		senders.Go(func() {
			for range 20_000 {
				before := time.Now().UnixMilli()
				got := s.timestamp(Now)
				after := time.Now().UnixMilli()
				if got < before || got > after {
					t.Errorf("stamp %d between %d and %d", got, before, after)
					return
				}
			}
		})
	}
	senders.Wait()
}

package kafka

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestForEachRunsBlockingCallsOnAllWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tc := range []struct{ n, workers, rounds int }{{0, 4, 0}, {1, 4, 1}, {4, 4, 1}, {5, 4, 2}, {12, 4, 3}, {3, 1, 3}} {
			began, calls := time.Now(), make([]int, tc.n)
			forEachWithWorkers(tc.n, tc.workers, func(i int) {
				time.Sleep(time.Second)
				calls[i]++
			})
			require.Equal(t, slices.Repeat([]int{1}, tc.n), calls)
			require.Equal(t, time.Duration(tc.rounds)*time.Second, time.Since(began), "%+v", tc)
		}
	})
}

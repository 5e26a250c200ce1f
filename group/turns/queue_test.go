package turns

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// queueOf returns a queue whose entries have their index as value.
func queueOf(lags ...int64) (*Queue[int], []*Entry[int]) {
	q := new(Queue[int])
	var entries []*Entry[int]
	for i, lag := range lagsOf(lags...) {
		entries = append(entries, &Entry[int]{Value: i, Lag: lag})
		q.Push(entries[i])
	}
	return q, entries
}

// serve takes a turn of each cost, and returns whose they were.
func serve(q *Queue[int], costs ...int) (order []int) {
	for _, cost := range costs {
		t := q.Next()
		order = append(order, t.Value)
		q.Charge(t, cost)
		q.EndTurn(t)
	}
	return order
}

func TestQueueOrder(t *testing.T) {
	for name, tc := range map[string]struct {
		lags         []int64
		costs, order []int
	}{
		"equal backlogs":                {[]int64{900, 900, 900}, []int{1, 1, 1, 1}, []int{0, 1, 2, 0}},
		"a light one gets half":         {[]int64{900, 900, 9}, []int{1, 1, 1, 1, 1, 1, 1}, []int{0, 2, 1, 2, 2, 2, 0}},
		"half of the records":           {[]int64{900, 900, 9}, []int{3, 1, 1, 1, 1}, []int{0, 2, 2, 2, 1}},
		"an overdraft is repaid":        {[]int64{900, 900, 900, 9}, []int{1, 3, 1, 2, 1}, []int{0, 3, 1, 2, 3}},
		"the lightest is first":         {[]int64{900, 50, 9}, []int{4, 2, 2, 1}, []int{0, 2, 2, 1}},
		"similar light ones alternate":  {[]int64{900, 10, 9}, []int{8, 2, 2, 2, 2}, []int{0, 2, 1, 2, 1}},
		"equal light ones are in order": {[]int64{900, 9, 9, 9}, []int{3, 1, 1, 1}, []int{0, 1, 2, 3}},
	} {
		q, _ := queueOf(tc.lags...)
		require.Equal(t, tc.order, serve(q, tc.costs...), name)
	}
}

func TestQueueSavesNoCreditForLater(t *testing.T) {
	q, entries := queueOf(900, 900, 9)
	entries[2].Leave()
	serve(q, 1, 1, 1, 1)
	q.Push(entries[2])
	require.Equal(t, []int{2, 0}, serve(q, 1, 1))
}

func TestQueueFollowsTheAverage(t *testing.T) {
	q, entries := queueOf(10, 10, 10)
	require.Nil(t, q.Lightest())
	entries[0].Lag.Observe(900)
	q.Push(entries[0])
	require.Same(t, entries[1], q.Lightest())
	entries[0].Lag.Observe(0)
	entries[0].Leave()
	require.Nil(t, q.Lightest())
}

func TestPushMovesEntryBetweenQueues(t *testing.T) {
	q, entries := queueOf(900, 900, 9)
	var other Queue[int]
	other.Push(entries[0])
	other.Push(entries[2])
	require.False(t, q.Has(entries[0]))
	require.Equal(t, []int{1, 1}, serve(q, 1, 1))
	require.Equal(t, []int{0, 2}, serve(&other, 1, 1))
}

// BenchmarkQueue takes a turn, and lets a random partition catch up and fall behind again.
func BenchmarkQueue(b *testing.B) {
	for _, partitions := range []int{10, 1000, 100_000} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) {
			lags := make([]int64, partitions)
			for i := range lags {
				lags[i] = 1 + rand.Int64N(10_000)
			}
			q, entries := queueOf(lags...)
			for b.Loop() {
				turn := q.Next()
				q.Charge(turn, 16)
				q.EndTurn(turn)
				e := entries[rand.IntN(partitions)]
				e.Leave()
				e.Lag.Observe(0)
				e.Lag.Observe(1 + rand.Int64N(10_000))
				q.Push(e)
			}
		})
	}
}

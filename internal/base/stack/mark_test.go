package stack

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func markAtDepth(depth int) Mark {
	if depth == 0 {
		return CurrentMark()
	}
	return markAtDepth(depth - 1)
}

func TestMarkIsVisibleOnlyToItsOwnGoroutine(t *testing.T) {
	for _, m := range []Mark{NewMark(), 1, 2, 3, 4, 0b101100, math.MaxUint64} {
		m.Run(func() {
			require.Equal(t, m, markAtDepth(0))
			require.Equal(t, m, markAtDepth(1000))
			other := make(chan Mark)
			go func() { other <- CurrentMark() }()
			require.Zero(t, <-other)
		})
		require.Zero(t, CurrentMark())
	}
}

package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReadingIsBehindOnlyBeyondTheTolerance(t *testing.T) {
	for lag, want := range map[time.Duration]bool{ClockTolerance: false, ClockTolerance + 1: true} {
		r := Reading{Wall: timelineStart, Latest: timelineStart.Add(lag)}
		require.Equal(t, want, r.Behind(), "a lag of %v", lag)
	}
}

package starvation

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
)

const normal = 8 * time.Second

var (
	large = partition.ID{Topic: partition.UUID{1}}
	other = partition.ID{Topic: partition.UUID{2}}
)

// respond records a response with both partitions.
func (g *Guard) respond(took time.Duration, starved ...partition.ID) {
	for _, id := range []partition.ID{other, large} {
		g.Note(id, slices.Contains(starved, id))
	}
	g.EndResponse(took)
}

func TestTimeoutGrowsUntilTheStarvedPartitionIsServed(t *testing.T) {
	var g Guard
	g.respond(time.Millisecond, large)
	for _, want := range []time.Duration{1, 2, 4, 8, 16, 32} {
		g.TimedOut(time.Second)
		g.respond(time.Millisecond, other, large)
		require.Equal(t, want*time.Second, g.Timeout(0))
	}
	g.respond(10*time.Second, other)
	require.Equal(t, 20*time.Second, g.Timeout(normal))
	g.respond(time.Millisecond)
	require.Equal(t, normal, g.Timeout(normal))
}

func TestTimeoutStaysWithoutAStarvedPartition(t *testing.T) {
	var g Guard
	g.respond(time.Millisecond)
	for range 10 {
		g.TimedOut(time.Second)
	}
	require.Equal(t, normal, g.Timeout(normal))
}

func TestTimeoutHasALimit(t *testing.T) {
	var g Guard
	g.respond(time.Millisecond, large)
	for range 100 {
		g.TimedOut(time.Second)
	}
	require.Equal(t, pace.Longest, g.Timeout(normal))
}

func TestAbsentPartitionIsForgottenOnlyAfterManyResponses(t *testing.T) {
	var g Guard
	g.respond(time.Millisecond, large)
	g.TimedOut(time.Minute)
	for range maxAbsences {
		g.EndResponse(time.Millisecond)
	}
	require.Equal(t, time.Minute, g.Timeout(normal))
	g.EndResponse(time.Millisecond)
	require.Equal(t, normal, g.Timeout(normal))
}

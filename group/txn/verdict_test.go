package txn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestCoordinatorOwesCommitMarkersFromTheVerdictUntilTheyAreCommitted(t *testing.T) {
	for _, commit := range []bool{true, false} {
		now := time.UnixMilli(1000)
		c := NewCoordinator("billing", Config{NewProducerID: func() int64 { return 7 }})
		id := Identity{ID: 7}
		c.Step(now, Request{Message: InitRequest{Owner: partition.UUID{1}, TimeoutMs: 1000}})
		require.False(t, c.OwesCommitMarkers(id), "before its Join")
		c.Step(now, Request{Message: JoinRequest{Producer: id, Add: true, Participants: []Participant{{Group: "g"}}}})
		require.False(t, c.OwesCommitMarkers(id), "while it is open")

		out := c.Step(now, Request{Message: EndRequest{Producer: id, Commit: commit, Bump: true}})
		require.Equal(t, commit, c.OwesCommitMarkers(id))
		require.False(t, c.OwesCommitMarkers(Identity{ID: 7, Epoch: 1}), "the next transaction")
		c.Step(now, Readable{Serial: out.Markers.Marker.Serial})
		require.Equal(t, commit, c.OwesCommitMarkers(id), "a failover can still lose a marker")
		c.Step(now, Marked{Serial: out.Markers.Marker.Serial})
		require.False(t, c.OwesCommitMarkers(id))
	}
}

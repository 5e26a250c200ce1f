package log

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMarkerIsRedundantOnlyWithinScannedRange(t *testing.T) {
	commit := Marker{ProducerID: 7, Serial: 1, Commit: true}
	var r redundantMarkers
	r.add(markerAt(5, commit, 0))
	r.add(markerAt(6, commit, 0))
	for off, want := range map[Offset]bool{4: false, 5: true, 6: false, 7: false} {
		require.Equal(t, want, r.contains(commit, off), "offset %d", off)
	}
}

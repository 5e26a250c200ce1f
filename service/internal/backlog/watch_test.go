package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestIndexWatchesOnlyUnfinishedJobsOfItsReplay(t *testing.T) {
	const kept, finished, rejected, unwatched = 0, 1, 2, 3
	budget := NewBudget()
	r := NewReplay(0, Takeover{Unfinished: func(source samsa.Offset) bool { return source == rejected }}, budget)
	for source := range samsa.Offset(unwatched + 1) {
		if source != unwatched {
			WatchSource(r, source)
		}
		p := Payload{Owner: 1, Source: source, Due: 1000}
		entry := p.Entry()
		require.NoError(t, r.Apply(source, entry.Key, entry.Value, entry.Headers))
	}
	tombstone := ID{Owner: 1, Source: finished}.AppendTombstones(nil, finished, false)[0]
	require.NoError(t, r.Apply(unwatched+1, tombstone.Key, tombstone.Value, tombstone.Headers))
	x := r.Index(Checkpoint{}, Policy{}, budget)
	for source := range samsa.Offset(unwatched + 1) {
		_, ok := JobStatus(x, source)
		require.Equal(t, source == kept, ok, "source %d", source)
	}
}

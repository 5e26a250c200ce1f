package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestSecondPassRecoversExpeditedJobsBeyondHorizon(t *testing.T) {
	f := newReplayFixture(t, 4)
	late := Payload{ID: keptID, Due: 1000, Record: samsa.Record{Key: []byte("a")}}
	expedite := func() samsa.Offset {
		at := f.store(late)
		f.apply(keptID.StateEntry(at, State{}))
		return at
	}
	trimmed := expedite()
	var indexed []samsa.Offset
	for due := range int64(4) {
		indexed = append(indexed, f.store(Payload{ID: keptID, Due: due + 1, Record: late.Record}))
	}
	skipped, finished := expedite(), expedite()
	f.apply(keptID.AppendTombstones(nil, finished, true)...)
	ordered := f.store(Payload{ID: keptID, Record: late.Record})

	from, to := SecondPass(f.Replay)
	require.Equal(t, []samsa.Offset{trimmed, skipped + 1}, []samsa.Offset{from, to})
	for _, at := range []samsa.Offset{trimmed, skipped, finished} {
		Reapply(f.Replay, at, late.Entry().Key, late.Entry().Value)
	}
	x := f.index()
	require.Equal(t, 3, x.Checkpoint().Waiting)
	require.Equal(t, append([]samsa.Offset{ordered, trimmed, skipped}, indexed[:3]...), drain(x))
}

func TestSecondPassSpansAllUnindexedJobs(t *testing.T) {
	f := newReplayFixture(t, 4)
	for at := samsa.Offset(10); at < 100; at++ {
		f.keepUnindexed(at, State{})
		from, to := SecondPass(f.Replay)
		require.Equal(t, []samsa.Offset{10, at + 1}, []samsa.Offset{from, to})
	}
}

func TestSecondPassRecoversOnlyValidJobsThatAreNotDue(t *testing.T) {
	for name, tc := range map[string]struct {
		payload Payload
		want    int
	}{
		"kept":      {Payload{ID: keptID, Due: 11}, 1},
		"rescued":   {Payload{ID: rescuedID, Due: 11}, 1},
		"discarded": {Payload{ID: discardedID, Due: 11}, 0},
		"due":       {Payload{ID: keptID, Due: 10}, 0},
	} {
		f := newReplayFixture(t, 4)
		f.now = 10
		f.keepUnindexed(0, State{})
		e := tc.payload.Entry()
		Reapply(f.Replay, 0, e.Key, e.Value)
		require.Len(t, drain(f.index()), tc.want, name)
	}
}

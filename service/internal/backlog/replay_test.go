package backlog

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// The commit has read up to source offset 100, and lists 60 as unfinished. Its owner, 1, took over
// at offset 10 of the log, and has stored the records below 50.
func TestTakeoverDecidesWhichJobsAreValid(t *testing.T) {
	const ordered, scheduled = 0, 1
	checkpoint := &Checkpoint{Owner: 1, Replayed: 10, StoredBefore: 50}
	for name, tc := range map[string]struct {
		checkpoint  *Checkpoint
		at          samsa.Offset
		id          ID
		due         int64
		sourceStart samsa.Offset
		want        verdict
	}{
		"inherited":                                {checkpoint, 9, ID{2, 40}, ordered, 0, keep},
		"committed":                                {checkpoint, 10, ID{1, 49}, ordered, 0, keep},
		"written by a former owner":                {checkpoint, 10, ID{2, 40}, ordered, 0, discard},
		"written by a former owner and expired":    {checkpoint, 10, ID{2, 40}, ordered, 90, discard},
		"finished while it was written":            {checkpoint, 10, ID{1, 55}, ordered, 90, discard},
		"not committed":                            {checkpoint, 10, ID{1, 60}, ordered, 0, discard},
		"not committed and expired":                {checkpoint, 10, ID{1, 60}, ordered, 61, rescue},
		"first that is not committed":              {checkpoint, 10, ID{1, 50}, ordered, 0, discard},
		"not committed and about to expire":        {checkpoint, 10, ID{1, 60}, ordered, 60, discard},
		"scheduled and expired":                    {checkpoint, 10, ID{1, 100}, scheduled, 101, rescue},
		"scheduled":                                {checkpoint, 10, ID{1, 70}, scheduled, 0, keep},
		"scheduled by a former owner":              {checkpoint, 10, ID{2, 70}, scheduled, 0, discard},
		"scheduled, to be read again":              {checkpoint, 9, ID{1, 100}, scheduled, 0, discard},
		"no checkpoint, finished":                  {nil, 9, ID{1, 40}, ordered, 0, discard},
		"no checkpoint, to be read again":          {nil, 9, ID{1, 60}, ordered, 0, discard},
		"no checkpoint, expired":                   {nil, 9, ID{1, 40}, ordered, 41, rescue},
		"no checkpoint, scheduled":                 {nil, 9, ID{1, 70}, scheduled, 0, keep},
		"no checkpoint, scheduled, to be repeated": {nil, 9, ID{1, 100}, scheduled, 0, discard},
	} {
		takeover := Takeover{Checkpoint: tc.checkpoint, SourceStart: tc.sourceStart, Unfinished: func(o samsa.Offset) bool { return o == 60 || o >= 100 }}
		require.Equal(t, tc.want, takeover.verdict(tc.at, &Payload{ID: tc.id, Due: tc.due}), name)
		require.Equal(t, orphan, takeover.verdict(tc.at, &Payload{ID: tc.id, Due: tc.due, TopicID: [16]byte{1}}), name)
	}
}

func TestScheduledJobsStayWithinBudget(t *testing.T) {
	budget := &Budget{MaxJobs: 10, MaxScheduled: 100}
	r := NewReplay(0, Takeover{Unfinished: func(samsa.Offset) bool { return false }}, budget)
	payload := func(at samsa.Offset) *Payload { return &Payload{ID: ID{1, at}, Due: int64(at*7919%2000 + 1)} }
	for at := range samsa.Offset(1000) {
		e := payload(at).Entry()
		require.NoError(t, r.Apply(at, e.Key, e.Value, nil))
		require.LessOrEqual(t, len(r.scheduled.values), 100)
	}
	x := r.Index(Checkpoint{Owner: 1, Replayed: 1000}, Policy{}, budget)
	for at := samsa.Offset(1000); at < 2000; at++ {
		x.Add(0, at, payload(at))
		require.LessOrEqual(t, len(x.schedule.heap), 100)
	}
	require.Equal(t, Summary{Scheduled: 2000, NextDue: 1}, x.Checkpoint().Summary)
	require.Len(t, x.Plan(2000, 100, 0), 10, "due jobs count towards MaxJobs")
}

// A replayFixture feeds entries to a replay at consecutive offsets. The commit has read up to source
// offset 100, and covers the jobs of owner 1. The records below 20,000 have expired.
type replayFixture struct {
	*testing.T
	*Replay
	budget *Budget
	end    samsa.Offset
}

// These have the verdicts of their names in a replayFixture.
var keptID, rescuedID, discardedID = ID{1, 1}, ID{1, 100}, ID{2, 1}

func newReplayFixture(t *testing.T, maxScheduled int) *replayFixture {
	budget := &Budget{MaxJobs: 100, MaxScheduled: maxScheduled}
	takeover := Takeover{Checkpoint: &Checkpoint{Owner: 1, StoredBefore: 100}, SourceStart: 20_000, Unfinished: func(o samsa.Offset) bool { return o >= 100 }}
	return &replayFixture{T: t, Replay: NewReplay(0, takeover, budget), budget: budget}
}

func (f *replayFixture) apply(entries ...samsa.Record) {
	for _, e := range entries {
		require.NoError(f, f.Apply(f.end, e.Key, e.Value, e.Headers))
		f.end++
	}
}

// store applies a payload, and returns its offset.
func (f *replayFixture) store(p Payload) samsa.Offset {
	f.apply(p.Entry())
	return f.end - 1
}

func (f *replayFixture) index() *Index {
	return f.Index(Checkpoint{Owner: 3, Replayed: f.end, StoredBefore: 100}, Policy{}, f.budget)
}

// drain finishes the jobs that an index has in memory, and returns their offsets in the order of delivery.
func drain(x *Index) (offsets []samsa.Offset) {
	const now = 1 << 40
	for plan := x.Plan(now, 1, 0); len(plan) > 0; plan = x.Plan(now, 1, 0) {
		j := plan[0]
		x.Claim(j)
		x.Finish(nil, j, ID{}, true)
		x.Wake(j.Key())
		offsets = append(offsets, j.At)
	}
	return offsets
}

func TestReplayForgetsJobAtItsTombstone(t *testing.T) {
	for name, p := range map[string]Payload{
		"ordered":   {ID: keptID},
		"scheduled": {ID: keptID, Due: 1},
		"rescued":   {ID: rescuedID},
		"discarded": {ID: discardedID},
		"orphaned":  {ID: keptID, TopicID: [16]byte{1}},
	} {
		f := newReplayFixture(t, 4)
		at := f.store(p)
		state, tombstones := p.StateEntry(at, State{Attempts: 1}), p.AppendTombstones(nil, at, true)
		f.apply(state, tombstones[0])
		require.False(t, f.Empty(), name)
		f.apply(tombstones[1], state) // a former owner may write the state late
		require.True(t, f.Empty(), name)
		require.Empty(t, f.Rescued(), name)
		require.Empty(t, f.states, name)
	}
}

func TestReplayIsEmptyOnlyWithoutAnyJob(t *testing.T) {
	for _, other := range []Payload{{ID: keptID, Due: 1}, {ID: discardedID}} {
		f := newReplayFixture(t, 4)
		f.store(Payload{ID: keptID})
		f.store(other)
		require.False(t, f.Empty())
	}

	f := newReplayFixture(t, 4)
	for due := range int64(5) {
		f.store(Payload{ID: keptID, Due: due + 1})
	}
	for at := range samsa.Offset(3) {
		f.apply(keptID.AppendTombstones(nil, at, false)...)
		require.False(t, f.Empty(), "two jobs are beyond the horizon")
	}
}

func TestReplayRejectsMalformedEntries(t *testing.T) {
	payload, state := (&Payload{ID: keptID}).Entry(), keptID.StateEntry(0, State{})
	for name, e := range map[string]samsa.Record{
		"foreign key":              {Key: []byte("k"), Value: payload.Value},
		"truncated payload":        {Key: payload.Key, Value: payload.Value[:len(payload.Value)-1]},
		"truncated state":          {Key: state.Key, Value: state.Value[:1], Headers: state.Headers},
		"tombstone without target": {Key: payload.Key},
	} {
		f := newReplayFixture(t, 4)
		require.ErrorIs(t, f.Apply(0, e.Key, e.Value, e.Headers), ErrMalformed, name)
		require.True(t, f.Empty(), name)
	}
}

func TestReplayKeepsLatestStateOfJob(t *testing.T) {
	for name, due := range map[string]int64{"ordered": 0, "scheduled": 1} {
		f := newReplayFixture(t, 4)
		at := f.store(Payload{ID: keptID, Due: due})
		f.apply(keptID.StateEntry(at, State{1, 10}), keptID.StateEntry(at, State{2, 20}))
		x := f.index()
		plan := x.Plan(20, 1, 0)
		require.Len(t, plan, 1, name)
		require.Equal(t, State{2, 20}, plan[0].State(), name)
		require.Equal(t, keptID.AppendTombstones(nil, at, true), x.Finish(nil, plan[0], keptID, true), name)
	}
}

func TestReplayListsRejectedJobs(t *testing.T) {
	f := newReplayFixture(t, 4)
	f.store(Payload{ID: keptID})
	var want []samsa.Record
	for source := range samsa.Offset(4097) {
		p := Payload{ID: ID{2, 20_000 + source}}
		if source == 7 || source == 9 {
			p.TopicID[0] = 1
		}
		want = p.AppendTombstones(want, f.store(p), true)
	}
	require.Equal(t, []samsa.Offset{20_007, 20_009}, f.Orphans())

	chunks := slices.Collect(f.Rejected())
	require.Equal(t, 2, len(chunks))
	require.Equal(t, want[2*4096:], chunks[1])
	for first := range f.Rejected() { // a caller stops at a failed write
		require.Equal(t, want[:4], first[:4])
		require.Equal(t, 2*4096, len(first))
		break
	}
}

func TestReplayRescuesAllExpiredJobsAndListsTheFirst(t *testing.T) {
	f := newReplayFixture(t, 4)
	f.store(Payload{ID: keptID})
	const last samsa.Offset = 100 + maxRescued
	for source := samsa.Offset(100); source <= last; source++ {
		f.store(Payload{ID: ID{1, source}})
	}
	rescued := f.Rescued()
	require.Equal(t, maxRescued, len(rescued))
	require.Equal(t, []samsa.Offset{100, last - 1}, []samsa.Offset{rescued[0], rescued[maxRescued-1]})

	c := f.index().Checkpoint()
	require.Equal(t, maxRescued+2, c.Waiting)
	require.Equal(t, last+1, c.StoredBefore)
}

func TestReplayRestoresOrderOfKey(t *testing.T) {
	f := newReplayFixture(t, 8)
	store := func(source samsa.Offset, due int64) samsa.Offset {
		return f.store(Payload{ID: ID{1, source}, Due: due, Record: samsa.Record{Key: []byte("k")}})
	}
	due, newer, older := store(1, 1000), store(3, 0), store(2, 0)
	attempted := []samsa.Offset{store(4, 2000), store(5, 3000)}
	for _, at := range attempted {
		f.apply(keptID.StateEntry(at, State{Attempts: 1}))
	}
	x := f.index()
	require.Equal(t, 5, f.budget.Used())
	require.EqualValues(t, 100, x.StoredBefore())
	require.Equal(t, append(attempted, older, newer, due), drain(x))
}

func TestReplayKeepsEarliestScheduledJobs(t *testing.T) {
	for name, tc := range map[string]struct {
		dues    []int64 // in the order of the log
		want    []samsa.Offset
		horizon int64
	}{
		"at the limit":          {[]int64{40, 30, 20, 10}, []samsa.Offset{3, 2, 1, 0}, 0},
		"above the limit":       {[]int64{50, 30, 40, 20, 10}, []samsa.Offset{4, 3, 1}, 40},
		"then around horizon":   {[]int64{50, 30, 40, 20, 10, 40, 39}, []samsa.Offset{4, 3, 1, 6}, 40},
		"above the limit twice": {[]int64{70, 60, 50, 40, 30, 20, 10}, []samsa.Offset{6, 5, 4}, 40},
	} {
		f := newReplayFixture(t, 4)
		for _, due := range tc.dues {
			f.store(Payload{ID: keptID, Due: due})
		}
		x := f.index()
		require.Equal(t, len(tc.dues), x.Checkpoint().Scheduled, name)
		require.Equal(t, tc.want, drain(x), name)
		require.Equal(t, tc.horizon, x.NextDue(), name)
	}
}

func TestReplayTracksOnlyJobsBeforeHorizon(t *testing.T) {
	f := newReplayFixture(t, 4)
	at := make(map[int64]samsa.Offset)
	for _, due := range []int64{50, 40, 30, 20, 10} {
		at[due] = f.store(Payload{ID: keptID, Due: due})
		f.apply(keptID.StateEntry(at[due], State{Attempts: 1}))
	}
	f.apply(keptID.AppendTombstones(nil, at[30], true)...)
	require.Equal(t, []samsa.Offset{at[20], at[10]}, slices.Sorted(maps.Keys(f.states)))
	require.ElementsMatch(t, []samsa.Offset{at[10], at[20]}, drain(f.index()))
}

func TestScansKeepJobsAndStatesOfEarlierScans(t *testing.T) {
	f := newReplayFixture(t, 4)
	readLog := func() {
		f.end = 0
		for due := range int64(8) {
			f.store(Payload{ID: keptID, Due: due + 1})
		}
		f.apply(keptID.StateEntry(3, State{RetryAt: 100}))
	}
	readLog()
	x := f.index()
	require.Equal(t, []samsa.Offset{0, 1, 2}, drain(x))
	for range 2 {
		f.Replay = x.BeginScan()
		readLog()
		x.EndScan(f.Replay)
	}
	require.Empty(t, x.Plan(4, 1, 0), "the job at offset 3 is due, but waits for its retry")
	require.Equal(t, []samsa.Offset{3, 4, 5, 6, 7}, drain(x))
}

func TestReplayInheritsRationOfLastAttempts(t *testing.T) {
	f := newReplayFixture(t, 4)
	x := f.Index(Checkpoint{RationFullAt: 60}, Policy{MaxAttempts: 2, LastBackoff: time.Minute}, f.budget)
	require.EqualValues(t, 60, x.Checkpoint().RationFullAt)
}

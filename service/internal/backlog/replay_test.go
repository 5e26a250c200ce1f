package backlog

import (
	"testing"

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

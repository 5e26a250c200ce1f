package scheduler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

func TestFollowerEndsOnlyWithItsOwnJob(t *testing.T) {
	const (
		queued, done, dead, unknown = jobtable.StatusQueued, jobtable.StatusDone, jobtable.StatusDead, jobtable.StatusUnknown
		waiting                     = jobtable.StatusScheduled // stands for no end
	)
	key := jobtable.KeyOf("a")
	type step func(*followers, *follower)
	answer := func(status jobtable.Status, token uint64) step {
		return func(_ *followers, f *follower) {
			f.noteAnswer(jobtable.KeyStatus{Key: key, Status: status, Token: token})
		}
	}
	listed := func(status jobtable.Status, token uint64) step {
		return func(all *followers, _ *follower) {
			statuses := []jobtable.KeyStatus{{Key: jobtable.KeyOf("other"), Status: dead}, {Key: key, Status: status, Token: token}}
			all.noteCheckpoint(&jobtable.Checkpoint{Previous: all.roundStart, RoundStart: all.roundStart + 1, Statuses: statuses})
		}
	}
	gap := func(all *followers, _ *follower) {
		all.noteCheckpoint(&jobtable.Checkpoint{Previous: all.roundStart + 1, RoundStart: all.roundStart + 2})
	}
	entry := func(all *followers, _ *follower) { all.noteEntry(key) }
	for name, test := range map[string]struct {
		steps   []step
		end     jobtable.Status
		queries bool
	}{
		"an end before the first answer":    {[]step{listed(dead, 1), answer(queued, 2)}, waiting, false},
		"a final answer":                    {[]step{answer(done, 1)}, done, false},
		"a round without a change":          {[]step{answer(queued, 1), listed(queued, 0)}, waiting, false},
		"a changed entry":                   {[]step{answer(queued, 1), entry, listed(queued, 0)}, waiting, true},
		"an end during the next query":      {[]step{answer(queued, 1), entry, listed(queued, 0), listed(done, 1), answer(dead, 2)}, done, false},
		"an unreported end":                 {[]step{answer(queued, 1), listed(unknown, 1), listed(dead, 2)}, unknown, false},
		"a replacement":                     {[]step{answer(queued, 1), answer(queued, 2), gap, answer(dead, 2)}, dead, false},
		"the end of a replacement":          {[]step{answer(queued, 1), listed(dead, 2)}, dead, false},
		"a gap":                             {[]step{answer(queued, 1), gap}, waiting, true},
		"the same job after a gap":          {[]step{answer(queued, 1), gap, answer(queued, 1), listed(done, 0)}, done, false},
		"its end after a gap":               {[]step{answer(queued, 1), gap, listed(done, 1), answer(queued, 2)}, done, false},
		"a later job after a gap":           {[]step{answer(queued, 1), gap, listed(dead, 2), answer(dead, 2)}, unknown, false},
		"a gap under an owner of 0.10.0":    {[]step{answer(queued, 0), gap, listed(dead, 0), answer(done, 0)}, done, false},
		"an owner of 0.10.0 after the gap":  {[]step{answer(queued, 1), gap, answer(done, 0)}, done, false},
		"an owner of 0.10.0 before the gap": {[]step{answer(queued, 0), gap, answer(done, 1)}, done, false},
	} {
		var all followers
		f := newFollower("a")
		f.missedRounds = true
		all.add(f)
		for _, step := range test.steps {
			step(&all, f)
		}
		require.Equal(t, test.end != waiting, f.hasEnded(), name)
		require.Equal(t, test.queries, len(f.changed) > 0, name)
		if f.hasEnded() {
			require.Equal(t, test.end, f.end, name)
		}
	}
}

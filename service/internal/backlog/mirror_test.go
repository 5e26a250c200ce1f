package backlog

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// randomEntries returns a wait log with jobs of all verdicts. The offset of an entry is its index.
func randomEntries(rng *rand.Rand) (entries []samsa.Record) {
	stored := make(map[int]ID)
	for range 200 {
		at, state := rng.IntN(len(entries)+1), State{rng.IntN(3), rng.Int64N(3) * 1e6}
		switch id, ok := stored[at]; {
		case ok && rng.IntN(2) == 0:
			entries = append(entries, id.StateEntry(samsa.Offset(at), state))
		case ok:
			entries = id.AppendTombstones(entries, samsa.Offset(at), rng.IntN(2) == 0)
		default:
			p := Payload{ID: ID{Owner(1 + rng.IntN(2)), samsa.Offset(len(entries))}, State: state, Due: rng.Int64N(2) * rng.Int64N(2e6)}
			p.TopicID[0], p.Record.Key, p.Record.Time = byte(rng.IntN(11)/10), []byte{byte(rng.IntN(9))}, time.UnixMilli(rng.Int64N(1e6))
			stored[len(entries)] = p.ID
			entries = append(entries, p.Entry())
		}
	}
	return append(entries, samsa.Record{Key: []byte("foreign")})
}

func TestMirrorYieldsSameIndexAsReplayOfLog(t *testing.T) {
	const now = 1e6
	takeover := Takeover{
		Checkpoint: &Checkpoint{Owner: 1, Replayed: 100, StoredBefore: 150}, SourceStart: 170, Unfinished: func(o samsa.Offset) bool { return o >= 160 },
	}
	outcome := func(r *Replay) []any {
		rejected, rescued := slices.Collect(r.Rejected()), r.Rescued()
		x := r.Index(Checkpoint{Owner: 3}, Policy{}, NewBudget())
		checkpoint := x.Checkpoint()
		var jobs []Job
		for _, j := range slices.Concat(x.ordered.jobs, x.due.jobs) {
			jobs = append(jobs, *j)
			jobs[len(jobs)-1].next = nil
		}
		return []any{rejected, rescued, checkpoint, jobs, drain(x)}
	}
	for seed := range uint64(30) {
		rng := rand.New(rand.NewPCG(seed, 0))
		direct, mirrored, start := NewReplay(now, takeover, NewBudget()), NewReplay(now, takeover, NewBudget()), rng.IntN(20)
		var m Mirror
		for at, e := range randomEntries(rng) {
			writtenAt := rng.Int64N(2) * 1e9 // some are from the future
			err := m.Apply(samsa.Offset(at), writtenAt, e.Key, e.Value, e.Headers)
			if at >= start {
				require.Equal(t, direct.ApplyTimed(samsa.Offset(at), writtenAt, e.Key, e.Value, e.Headers), err)
			}
		}
		m.MoveTo(mirrored, samsa.Offset(start))
		require.Zero(t, m.Len())
		require.Equal(t, outcome(direct), outcome(mirrored), "seed %d", seed)
	}
}

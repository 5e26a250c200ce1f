package scheduler

import (
	"context"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// A follower waits for the end of the job that the answer to its first query was about. While it sees every round, the
// first end with its key is that of its job, or of one that has replaced it. After it has missed a round, only the
// token tells its job from a later one. An owner of release 0.10.0 names no tokens, so it then follows the latest job.
//
// Its fields are guarded like the waiters of its reader.
type follower struct {
	key    jobtable.Key
	reader *resultReader

	token        uint64 // from the latest answer
	missedRounds bool   // since that answer, or there is none yet

	changed   chan struct{}   // capacity 1; the job has to be queried again
	endedCtx  context.Context // is canceled once end is set
	markEnded context.CancelFunc
	end       jobtable.Status // unknown if nobody can tell
}

func newFollower(id string) *follower {
	f := &follower{key: jobtable.KeyOf(id), changed: make(chan struct{}, 1)}
	f.endedCtx, f.markEnded = context.WithCancel(context.Background())
	return f
}

func (f *follower) hasEnded() bool { return f.endedCtx.Err() != nil }

func (f *follower) finish(end jobtable.Status) {
	if !f.hasEnded() {
		f.end = end
		f.markEnded()
	}
}

// noteAnswer takes the status of the follower's key after the latest round.
func (f *follower) noteAnswer(s jobtable.KeyStatus) {
	switch isAnotherJob := f.token != 0 && s.Token != 0 && s.Token != f.token; {
	case f.missedRounds && isAnotherJob:
		f.finish(jobtable.StatusUnknown)
	case s.Status.IsFinal():
		f.finish(s.Status)
	}
	f.token, f.missedRounds = s.Token, false
	select {
	case <-f.changed: // the answer covers that change
	default:
	}
}

// followers holds the followers of a resultReader. The zero value is empty.
type followers struct {
	byKey      map[jobtable.Key]map[*follower]bool
	changed    []jobtable.Key // their entries, since the last checkpoint
	roundStart log.Offset     // of that checkpoint
}

func (all *followers) add(f *follower) {
	if all.byKey == nil {
		all.byKey = make(map[jobtable.Key]map[*follower]bool)
	}
	if all.byKey[f.key] == nil {
		all.byKey[f.key] = make(map[*follower]bool)
	}
	all.byKey[f.key][f] = true
}

func (all *followers) remove(f *follower) {
	delete(all.byKey[f.key], f)
	if len(all.byKey[f.key]) == 0 {
		delete(all.byKey, f.key)
	}
}

func (all *followers) noteEntry(key jobtable.Key) {
	if all.byKey[key] != nil {
		all.changed = append(all.changed, key)
	}
}

// noteCheckpoint ends the followers whose jobs have ended in a round. It lets those query again that may have
// missed an end, or whose entry has changed: the job may have been replaced, even by one whose end is never listed.
func (all *followers) noteCheckpoint(c *jobtable.Checkpoint) {
	if c.Previous != all.roundStart { // compaction has overtaken the reader
		for _, sameKey := range all.byKey {
			for f := range sameKey {
				f.missedRounds = true
				chans.Notify(f.changed)
			}
		}
	}
	for _, s := range c.Statuses {
		for f := range all.byKey[s.Key] {
			if s.Status.IsFinal() && (!f.missedRounds || s.Token != 0 && s.Token == f.token) {
				f.finish(s.Status)
			}
		}
	}
	for _, key := range all.changed {
		for f := range all.byKey[key] {
			chans.Notify(f.changed)
		}
	}
	all.changed, all.roundStart = nil, c.RoundStart
}

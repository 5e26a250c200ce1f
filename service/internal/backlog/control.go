package backlog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
)

// A Search finds the job of a source offset in the wait log. The index knows neither the IDs and errors
// of its jobs, nor the source offsets of the scheduled ones.
type Search struct {
	checkpoint Checkpoint
	source     samsa.Offset
	early      map[samsa.Offset]*Job // the schedule forgets those that finish during the search

	// copies holds the payloads that have no tombstone so far. A former owner may have stored a second one,
	// which its successor has deleted further on.
	copies []storedCopy
}

type storedCopy struct {
	id        ID
	job       scheduledJob // due is 0 for an ordered job
	state     State
	lastError string
}

// NewSearch returns a search for the job of a source offset, or nil if there can be none. Apply the
// entries from the returned offset to the end of the log to it.
func NewSearch(x *Index, source samsa.Offset) (s *Search, from samsa.Offset) {
	s = &Search{checkpoint: x.checkpoint, source: source}
	if j := x.findOrdered(source); j != nil {
		return s, j.At
	}
	if len(x.due.jobs) == 0 && x.NextDue() == 0 {
		return nil, 0
	}
	s.early = maps.Clone(x.schedule.early)
	return s, 0
}

// Apply processes the next entry of the log. It retains none of its arguments.
func (s *Search) Apply(at samsa.Offset, key, value []byte, headers []samsa.Header) {
	if _, id, err := parseKey(key); err != nil || id.Source != s.source {
		return
	}
	e, err := ParseEntry(at, key, value, headers)
	switch i := slices.IndexFunc(s.copies, func(c storedCopy) bool { return c.job.at == e.At }); {
	case err != nil:
	case e.Kind == Stored && (at < s.checkpoint.Replayed || e.Owner == s.checkpoint.Owner):
		s.copies = append(s.copies, storedCopy{id: e.ID, job: scheduledJob{dueOrder{e.Due, at}, KeyOf(e.Record.Key)}})
	case i < 0:
	case e.Kind == Updated:
		s.copies[i].state, s.copies[i].lastError = e.State, string(e.Error)
	case e.Kind == Removed:
		s.copies = slices.Delete(s.copies, i, i+1)
	}
}

// result returns the copy that is the job. There must be one.
func (s *Search) result() storedCopy { return s.copies[len(s.copies)-1] }

// IsScanning reports whether a scan is in progress. Meanwhile, Cancel and Expedite must not be called.
func IsScanning(x *Index) bool { return x.schedule.scanning }

// Cancel finishes the job of a search, which must not be in memory, and returns its key and its
// tombstones. There are none if the job has already finished.
func Cancel(x *Index, s *Search) (key Key, tombstones []samsa.Record) {
	j := x.resolve(s)
	if j == nil {
		return NoKey, nil
	}
	x.unlist(j)
	if j.key != NoKey {
		wasFirst := x.isFirst(j)
		if x.queues.remove(j); wasFirst {
			x.Wake(j.key)
		}
	}
	j.flags |= hasState // unknown for a job from beyond the horizon
	return j.key, x.Finish(nil, j, s.result().id, false)
}

// Expedite makes the job of a search due, and returns the entry that stores this. The job must not be in
// memory. It keeps its place in the order of its key, and needs no token for a last attempt. ok is false
// if it has finished.
func Expedite(x *Index, s *Search) (entry samsa.Record, ok bool) {
	j := x.resolve(s)
	if j == nil {
		return entry, false
	}
	if x.unlist(j) {
		x.ready = slices.Insert(x.ready, 0, j)
	}
	state := j.State()
	state.RetryAt = min(state.RetryAt, x.now)
	return WithError(x.Update(j, s.result().id, state), s.result().lastError), true // a scheduled job with a state entry is due
}

// resolve returns the unfinished job of a search, or nil. A scheduled job joins its queue first.
func (x *Index) resolve(s *Search) *Job {
	if len(s.copies) == 0 {
		return nil
	}
	c := s.result()
	if c.job.due == 0 {
		return x.findOrdered(s.source)
	}
	if i := slices.IndexFunc(x.due.jobs, func(j *Job) bool { return j.At == c.job.at && !j.is(finished) }); i >= 0 {
		return x.due.jobs[i]
	}
	if s.early[c.job.at] != nil || !x.schedule.remove(c.job) {
		return nil
	}
	j := x.schedule.takeEarly(c.job, x.now)
	if !j.is(hasState) { // the index does not know the attempts of a job beyond the horizon
		j.setState(c.state)
	}
	x.register(j)
	x.PushBack(j)
	x.chargeSchedule()
	return j
}

func (x *Index) findOrdered(source samsa.Offset) *Job {
	i, ok := slices.BinarySearchFunc(x.ordered.jobs, source, func(j *Job, source samsa.Offset) int { return cmp.Compare(j.Source, source) })
	if !ok || x.ordered.jobs[i].is(finished) {
		return nil
	}
	return x.ordered.jobs[i]
}

// unlist removes a job from timers, lastAttempts, shortages or ready, and reports whether it was in one of them.
func (x *Index) unlist(j *Job) bool {
	if i := slices.Index(x.timers, j); i >= 0 {
		x.timers.remove(i)
		return true
	}
	for _, q := range []*jobQueue{&x.lastAttempts, &x.shortages[0].jobs, &x.shortages[1].jobs, &x.ready} {
		if i := slices.Index(*q, j); i >= 0 {
			*q = slices.Delete(*q, i, i+1)
			return true
		}
	}
	return false
}

// TombstonesWritten reports that the tombstones of all finished jobs are in the log.
func TombstonesWritten(x *Index) {
	maps.DeleteFunc(x.schedule.early, func(_ samsa.Offset, j *Job) bool { return j.is(finished) })
}

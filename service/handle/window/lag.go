package window

import (
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// Lag returns the offset of the first record that a group has yet to handle in a partition, and the
// number of such records. If the commit metadata does not list the unfinished records, as for a
// plain consumer group, every record from the committed offset on counts. Scheduled
// records in the wait log count once their handlers have found them due.
func Lag(p samsa.GroupPartition) (first, records samsa.Offset) {
	first = p.End - p.Lag - p.Gap
	if share.IsPosition(p.Metadata) {
		position, _ := share.ParsePosition(p.Committed, p.Metadata)
		_, unread := Unread(p)
		return first, min(position.Unfinished(first)+unread, p.Lag)
	}
	s, ok := handlercommit.Parse(p.Metadata, p.Committed)
	if ok && s.Checkpoint != nil {
		s, records = s.WithoutJobs(), samsa.Offset(s.Checkpoint.Waiting)
	}
	if !ok || p.Lag == 0 {
		return first, p.Lag + records
	}
	oldest, hasOrderedJobs := first, p.Committed < s.FirstUnfinishedOffset()
	open := slices.DeleteFunc(s.Unfinished, func(e handlercommit.Record) bool { return e.Offset < first || e.Offset >= p.End })
	first, unread := Unread(p)
	records += min(samsa.Offset(len(open))+unread, p.Lag) // that bounds the error between two gaps
	if hasOrderedJobs {
		first = oldest
	} else if len(open) > 0 {
		first = open[0].Offset
	}
	return first, records
}

// Unread returns the offset from which a group has read nothing in a partition, and the number of
// offsets from there on that count towards [Lag].
func Unread(p samsa.GroupPartition) (from, offsets samsa.Offset) {
	oldest := p.End - p.Lag - p.Gap
	from = max(oldest, ParseCommit(samsa.Position{Offset: p.Committed, Metadata: p.Metadata}).state.NextOffset)
	if share.IsPosition(p.Metadata) {
		position, _ := share.ParsePosition(p.Committed, p.Metadata)
		from = max(oldest, position.End())
	}
	offsets = max(p.End-from, 0)
	if from-oldest < p.Gap && offsets >= p.Gap { // the group has yet to pass the gap
		offsets -= p.Gap
	}
	return from, offsets
}

// Retries returns the number of records in a partition that have failed or were postponed, and the
// time at which the last of them is due. ok is false if the commit metadata does not list the
// unfinished records.
func Retries(p samsa.GroupPartition) (records int, lastDue time.Time, ok bool) {
	s, ok := handlercommit.Parse(p.Metadata, p.Committed)
	if c := s.Checkpoint; c != nil {
		s = s.WithoutJobs()
		if c.LastRetryAt != 0 { // otherwise the jobs wait only for their keys or for a worker
			records = c.Waiting
			lastDue = time.Unix(c.LastRetryAt, 0)
		}
	}
	for _, e := range s.Unfinished {
		if e.FailedAttempts > 0 || !e.NextAttemptAt.IsZero() {
			records++
		}
		lastDue = times.Later(lastDue, e.NextAttemptAt)
	}
	return records, lastDue, ok
}

// Scheduled returns the number of scheduled records in a partition's wait log that its handlers have
// not found due yet, and the time at which the first of them is due.
func Scheduled(p samsa.GroupPartition) (records int, firstDue time.Time) {
	s, _ := handlercommit.Parse(p.Metadata, p.Committed)
	if s.Checkpoint == nil || s.Checkpoint.Scheduled == 0 {
		return 0, time.Time{}
	}
	return s.Checkpoint.Scheduled, time.Unix(s.Checkpoint.NextDue, 0)
}

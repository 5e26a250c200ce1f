package window

import (
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/share"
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
	s, ok := decodeCommitState(p.Metadata, p.Committed)
	if ok && s.checkpoint != nil {
		s, records = s.withoutJobs(), samsa.Offset(s.checkpoint.Waiting)
	}
	if !ok || p.Lag == 0 {
		return first, p.Lag + records
	}
	oldest, hasOrderedJobs := first, p.Committed < s.firstUnfinishedOffset()
	open := slices.DeleteFunc(s.unfinishedRecords, func(e unfinishedRecord) bool { return e.offset < first || e.offset >= p.End })
	first, unread := Unread(p)
	records += min(samsa.Offset(len(open))+unread, p.Lag) // that bounds the error between two gaps
	if hasOrderedJobs {
		first = oldest
	} else if len(open) > 0 {
		first = open[0].offset
	}
	return first, records
}

// Unread returns the offset from which a group has read nothing in a partition, and the number of
// offsets from there on that count towards [Lag].
func Unread(p samsa.GroupPartition) (from, offsets samsa.Offset) {
	oldest := p.End - p.Lag - p.Gap
	from = max(oldest, ParseCommit(samsa.Position{Offset: p.Committed, Metadata: p.Metadata}).state.nextOffset)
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
	s, ok := decodeCommitState(p.Metadata, p.Committed)
	if c := s.checkpoint; c != nil {
		s = s.withoutJobs()
		if c.LastRetryAt != 0 { // otherwise the jobs wait only for their keys or for a worker
			records = c.Waiting
			lastDue = time.Unix(c.LastRetryAt, 0)
		}
	}
	for _, e := range s.unfinishedRecords {
		if e.failedAttempts > 0 || !e.nextAttemptAt.IsZero() {
			records++
		}
		lastDue = times.Later(lastDue, e.nextAttemptAt)
	}
	return records, lastDue, ok
}

// Scheduled returns the number of scheduled records in a partition's wait log that its handlers have
// not found due yet, and the time at which the first of them is due.
func Scheduled(p samsa.GroupPartition) (records int, firstDue time.Time) {
	s, _ := decodeCommitState(p.Metadata, p.Committed)
	if s.checkpoint == nil || s.checkpoint.Scheduled == 0 {
		return 0, time.Time{}
	}
	return s.checkpoint.Scheduled, time.Unix(s.checkpoint.NextDue, 0)
}

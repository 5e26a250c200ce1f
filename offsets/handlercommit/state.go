// Package handlercommit (engine internals) encodes and parses the metadata that a handler commits with its offset in a
// partition. Package service/handle/window produces that state and resumes from it. The layers below
// it need the state to decide whether offsets may be deleted or replaced.
//
// # Format
//
// The metadata is text with four sections:
//
//  1. The prefix "h1", or "h2" if [State.OmitsJobs] is set.
//  2. Optionally the [WaitStarts] and then the [State.LetterIntents], as line breaks.
//  3. Uvarints in base64: NextOffset minus the committed offset, CommittedAt in Unix milliseconds,
//     UncleanTakeovers, and one or three numbers for each unfinished [Record].
//  4. Optionally a [Checkpoint], as line breaks.
//
// A carriage return is a 0 bit, and a line feed a 1 bit. Release 0.2.0 knows only sections 1 and 3,
// and its base64 decoder skips those characters. A later release may append fields to sections 2 and 4.
package handlercommit

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

// A State is a handler's progress in a partition, beyond what the committed offset says.
type State struct {
	NextOffset       log.Offset // lower offsets have been read, and are finished unless in Unfinished
	CommittedAt      time.Time
	UncleanTakeovers int      // the partition's owners since its last clean handover or progress
	Unfinished       []Record // sorted by offset
	WaitStarts       WaitStarts
	LetterIntents    []deadletter.Intent // of the unfinished records that may have a dead letter

	Checkpoint *Checkpoint // nil if the owner had no wait log
	OmitsJobs  bool        // Unfinished lacks the ordered jobs, because they are too many
}

// A Record describes one unfinished record.
//
// Its first encoded number is twice the distance from the previous record's offset, or from the
// committed offset for the first record. If it has failed attempts or a pending delay, the low bit of
// that number is set, and the attempt count and the remaining delay in seconds follow.
type Record struct {
	Offset         log.Offset
	FailedAttempts int
	NextAttemptAt  time.Time // zero means immediately
}

// FirstUnfinishedOffset returns the offset from which the state needs the partition.
func (s State) FirstUnfinishedOffset() log.Offset {
	if len(s.Unfinished) > 0 {
		return s.Unfinished[0].Offset
	}
	return s.NextOffset
}

// WithoutJobs returns s as seen by an owner that has the wait log of its checkpoint, which must exist.
func (s State) WithoutJobs() State {
	for len(s.Unfinished) > 0 && s.Unfinished[0].Offset < s.Checkpoint.StoredBefore {
		s.Unfinished = s.Unfinished[1:]
	}
	return s
}

// IsUnfinished reports whether the record at an offset is listed or has not been read.
func (s State) IsUnfinished(offset log.Offset) bool {
	_, listed := slices.BinarySearchFunc(s.Unfinished, offset, func(r Record, at log.Offset) int { return cmp.Compare(r.Offset, at) })
	return listed || offset >= s.NextOffset
}

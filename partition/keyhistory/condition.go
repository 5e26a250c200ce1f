package keyhistory

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Presence describes a record of a key below the high watermark.
type Presence uint8

// The values of a [Presence].
const (
	Absent    Presence = iota // it does not exist, or is aborted or deleted
	Undecided                 // its transaction is open
	Committed
)

// A State describes a key's records from the offset that a conditional send names as the last.
type State struct {
	Last Presence // of the record at that offset
	Next Presence // of the first record after it that is not absent

	// NextOffset and NextHeader locate that record and identify its batch. They are set if it is committed.
	NextOffset log.Offset
	NextHeader log.Batch

	Start log.Offset // of the log, after the records were looked up
	End   log.Offset // the state covers the records below this offset
}

// Decide implements rules E4 and E5 for a batch. If mayAppend is false, outcome is the result of the request.
func (s State) Decide(last log.Offset, sent log.Batch) (outcome partition.AppendOutcome, mayAppend bool) {
	switch {
	case s.Next == Committed && isSameCall(s.NextHeader, sent):
		return partition.AppendStored, false
	case s.Last == Absent && last >= s.Start:
		return partition.AppendAhead, false
	case s.Last == Undecided || s.Next == Undecided:
		return partition.AppendUndecided, false
	case s.Next == Committed:
		return partition.AppendLost, false
	}
	return partition.AppendStored, true
}

func isSameCall(a, b log.Batch) bool {
	return a.ProducerID() == b.ProducerID() && a.ProducerEpoch() == b.ProducerEpoch() && a.BaseSequence() == b.BaseSequence()
}

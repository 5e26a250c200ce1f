package main

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/samsalog/samsa/log"
)

// These are the outcomes of a transaction in the output of "dump".
const (
	outcomeCommitted = "committed"
	outcomeAborted   = "aborted"
	outcomeUndecided = "undecided" // the input has no marker for it
)

// jsonTransaction describes the transaction to which a dumped record belongs.
type jsonTransaction struct {
	ProducerID    int64
	ProducerEpoch int16
	Outcome       string
	Marker        bool `json:",omitempty"` // the record is no data, but ends the transaction
}

func (t *jsonTransaction) String() string {
	if t.Marker {
		return fmt.Sprintf("(marker: transaction of producer %d %s)", t.ProducerID, t.Outcome)
	}
	return fmt.Sprintf("(%s transaction of producer %d)", t.Outcome, t.ProducerID)
}

// A markerIndex finds the outcomes of transactional batches. A marker follows its batches, so the
// index reads the input once more, when it is first needed.
type markerIndex struct {
	batches iter.Seq2[log.Batch, error]
	markers map[int64][]indexedMarker // by producer ID, in offset order
}

type indexedMarker struct {
	offset log.Offset
	commit bool
}

// transactionOf returns nil if b is not transactional.
func (x *markerIndex) transactionOf(b log.Batch) *jsonTransaction {
	if !b.Transactional() {
		return nil
	}
	if x.markers == nil {
		x.load()
	}
	t := &jsonTransaction{ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(), Outcome: outcomeUndecided, Marker: b.Control()}
	markers := x.markers[t.ProducerID]
	switch i, _ := slices.BinarySearchFunc(markers, b.First(), func(m indexedMarker, at log.Offset) int { return cmp.Compare(m.offset, at) }); {
	case i == len(markers):
	case markers[i].commit:
		t.Outcome = outcomeCommitted
	default:
		t.Outcome = outcomeAborted
	}
	return t
}

// load stops at damage, which the dump reports when it gets there.
func (x *markerIndex) load() {
	x.markers = make(map[int64][]indexedMarker)
	for b, err := range x.batches {
		if err != nil {
			return
		}
		if m, ok := b.Marker(); ok {
			x.markers[m.ProducerID] = append(x.markers[m.ProducerID], indexedMarker{b.First(), m.Commit})
		}
	}
}

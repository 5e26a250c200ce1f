package history

import (
	"cmp"
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Log identifies one partition of a topic. Each incarnation of a recreated topic has its own
// Logs.
type Log struct {
	Topic     string // includes the incarnation number if the name was reused
	Partition partition.PartitionID
}

func (l Log) String() string { return fmt.Sprintf("%s/%d", l.Topic, l.Partition) }

// A Position is an offset in a Log.
type Position struct {
	Log
	Offset log.Offset
}

func (p Position) String() string { return fmt.Sprintf("%v@%d", p.Log, p.Offset) }

// A Record identifies a record by its sender and sequence number. A sender numbers its records in
// send order.
type Record struct{ Sender, Number uint32 }

func (r Record) String() string { return fmt.Sprintf("%d-%d", r.Sender, r.Number) }

func compareRecords(a, b Record) int {
	return cmp.Or(cmp.Compare(a.Sender, b.Sender), cmp.Compare(a.Number, b.Number))
}

// A ViolationKind classifies a violation.
type ViolationKind int

// The kinds of violations.
const (
	_                       ViolationKind = iota
	AckedRecordLost                       // acknowledged, but another record is at its offset
	AckedRecordNotDelivered               // acknowledged but beyond the log end, or not processed by a group
	UnsentRecordInLog                     // in a log, but never sent or definitely failed
	RecordDuplicated                      // in the logs more often than it was attempted
	RecordsOutOfOrder                     // acknowledged records are not in send order
	ConflictingObservations               // two records at one offset, or two outcomes for one record
	RecordsSkipped                        // a reader or its group has skipped records
	OffsetMovedBackwards                  // a reader, its group or a high watermark has moved backwards
	AboveHighWatermark                    // acknowledged or read above the high watermark
	CommitUndone                          // an accepted commit was undone
	SendNeverReturned                     // a send never returned
)

var violationKindNames = [...]string{
	"nothing", "lost", "unseen", "unsent", "repeated", "out of order", "inconsistent", "skipped", "rewound", "above the high watermark", "uncommitted", "unanswered",
}

func (k ViolationKind) String() string {
	if k < 0 || int(k) >= len(violationKindNames) {
		return fmt.Sprintf("kind %d", int(k))
	}
	return violationKindNames[k]
}

// A Violation describes a broken guarantee and its position.
type Violation struct {
	Kind ViolationKind
	At   Position // the offset is 0 if it is irrelevant
	Text string   // human-readable details
}

func (v *Violation) Error() string { return fmt.Sprintf("%v at %v: %s", v.Kind, v.At, v.Text) }

func violationf(kind ViolationKind, at Position, format string, args ...any) error {
	return &Violation{Kind: kind, At: at, Text: fmt.Sprintf(format, args...)}
}

// A History holds the events reported so far. Create one with [New]. It is not safe for concurrent
// use.
type History struct {
	sends                map[Record]*sendState
	recordAt             map[Position]Record // the record that was acknowledged or read at each position
	readers              map[Reader]map[Log]*readerState
	groups               map[string]map[Log]*groupProgress
	offsetBounds         map[Log]*logBounds
	highWatermarkSamples []watermarkSample
}

// New returns an empty history.
func New() *History {
	return &History{
		sends: make(map[Record]*sendState), recordAt: make(map[Position]Record),
		readers: make(map[Reader]map[Log]*readerState), groups: make(map[string]map[Log]*groupProgress),
		offsetBounds: make(map[Log]*logBounds),
	}
}

// observeRecord records that rec was seen at a position, and checks that no other record was seen
// there before.
func (h *History) observeRecord(at Position, rec Record, how string) error {
	before, known := h.recordAt[at]
	if !known {
		h.recordAt[at] = rec
		return nil
	}
	if before != rec {
		return violationf(ConflictingObservations, at, "%v was %s, where %v was before", rec, how, before)
	}
	return nil
}

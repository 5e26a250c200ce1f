package history_test

import (
	"errors"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest/internal/history"
	"github.com/stretchr/testify/require"
)

var (
	testLog            = history.Log{Topic: "t", Partition: 0}
	readerWithoutGroup = history.Reader{Name: "reader"}
	member1            = history.Reader{Name: "m1", Group: "g"}
	member2            = history.Reader{Name: "m2", Group: "g"}
)

func numberedRecord(number uint32) history.Record { return history.Record{Sender: 1, Number: number} }
func positionAt(offset log.Offset) history.Position {
	return history.Position{Log: testLog, Offset: offset}
}
func numberedRecords(ns ...uint32) (r []history.Record) {
	for _, n := range ns {
		r = append(r, numberedRecord(n))
	}
	return r
}

// A historyBuilder builds a history and collects the violations that it reports.
type historyBuilder struct {
	*history.History
	errs []error
}

func (s *historyBuilder) addError(err error) {
	if err != nil {
		s.errs = append(s.errs, err)
	}
}

// sendAndAck sends the records with the given numbers, and acknowledges them at consecutive offsets
// starting at from.
func (s *historyBuilder) sendAndAck(from log.Offset, numbers ...uint32) {
	for i, n := range numbers {
		s.RecordSend(numberedRecord(n), true)
		s.addError(s.RecordAck(numberedRecord(n), positionAt(from+log.Offset(i)), 1, 1))
	}
}

// readRecords makes r read and process the records with the given numbers, at consecutive offsets
// starting at from.
func (s *historyBuilder) readRecords(r history.Reader, from log.Offset, numbers ...uint32) {
	for i, n := range numbers {
		p := positionAt(from + log.Offset(i))
		s.addError(s.RecordRead(r, p, numberedRecord(n)))
		s.RecordProcessed(r, p)
	}
}

func (s *historyBuilder) checkFinalLog(numbers ...uint32) {
	for _, err := range s.CheckFinalLogs(map[history.Log][]history.Record{testLog: numberedRecords(numbers...)}) {
		s.addError(err)
	}
}

// invalidHistories each contain exactly one violation, of the given kind and at the given offset.
var invalidHistories = []struct {
	name  string
	kind  history.ViolationKind
	at    log.Offset
	build func(s *historyBuilder)
}{
	{"an acknowledged record is replaced in the middle of the log", history.AckedRecordLost, 1, func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1, 2)
		s.RecordSend(numberedRecord(3), true)
		s.addError(s.RecordUnknownOutcome(numberedRecord(3), 1))
		s.checkFinalLog(0, 3, 2)
	}},
	{"an acknowledged record is at another offset", history.AckedRecordLost, 0, func(s *historyBuilder) {
		s.RecordSend(numberedRecord(0), true)
		s.addError(s.RecordAck(numberedRecord(0), positionAt(0), 1, 2))
		s.sendAndAck(1, 1)
		s.RecordSend(numberedRecord(2), true)
		s.addError(s.RecordUnknownOutcome(numberedRecord(2), 1))
		s.checkFinalLog(2, 1, 0)
	}},
	{"the log ends before an acknowledged record", history.AckedRecordNotDelivered, 1, func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1)
		s.checkFinalLog(0)
	}},
	{"the group does not reach the log end", history.AckedRecordNotDelivered, 1, func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1)
		s.readRecords(member1, 0, 0)
		s.checkFinalLog(0, 1)
	}},
	{"the group receives a record and does not process it", history.AckedRecordNotDelivered, 0, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.addError(s.RecordRead(member1, positionAt(0), numberedRecord(0)))
		s.checkFinalLog(0)
	}},
	{"an unsent record is read", history.UnsentRecordInLog, 0, func(s *historyBuilder) { s.readRecords(readerWithoutGroup, 0, 7) }},
	{"an unsent record is in the final log", history.UnsentRecordInLog, 0, func(s *historyBuilder) { s.checkFinalLog(7) }},
	{"an unsent record is acknowledged", history.UnsentRecordInLog, 0, func(s *historyBuilder) {
		s.addError(s.RecordAck(numberedRecord(0), positionAt(0), 1, 1))
	}},
	{"a failed record is read", history.UnsentRecordInLog, 0, func(s *historyBuilder) {
		s.RecordSend(numberedRecord(0), true)
		s.addError(s.RecordFailure(numberedRecord(0)))
		s.readRecords(readerWithoutGroup, 0, 0)
	}},
	{"a failed record is in the final log", history.UnsentRecordInLog, 0, func(s *historyBuilder) {
		s.RecordSend(numberedRecord(0), true)
		s.addError(s.RecordFailure(numberedRecord(0)))
		s.checkFinalLog(0)
	}},
	{"a record appears twice after one attempt", history.RecordDuplicated, 0, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.checkFinalLog(0, 0)
	}},
	{"a record appears three times after two attempts", history.RecordDuplicated, 0, func(s *historyBuilder) {
		s.RecordSend(numberedRecord(0), true)
		s.addError(s.RecordUnknownOutcome(numberedRecord(0), 2))
		s.checkFinalLog(0, 0, 0)
	}},
	{"a non-durable record appears twice after one attempt", history.RecordDuplicated, 1, func(s *historyBuilder) {
		s.RecordSend(numberedRecord(0), false)
		s.addError(s.RecordAck(numberedRecord(0), positionAt(1), 1, 1))
		s.checkFinalLog(0, 0)
	}},
	{"records are acknowledged out of order", history.RecordsOutOfOrder, 0, func(s *historyBuilder) {
		s.sendAndAck(1, 0)
		s.sendAndAck(0, 1)
		s.checkFinalLog(1, 0)
	}},
	{"non-durable records are acknowledged out of order", history.RecordsOutOfOrder, 0, func(s *historyBuilder) {
		for n := range uint32(2) {
			s.RecordSend(numberedRecord(n), false)
			s.addError(s.RecordAck(numberedRecord(n), positionAt(log.Offset(1-n)), 1, 1))
		}
		s.checkFinalLog(1, 0)
	}},
	{"two records are acknowledged at one offset", history.ConflictingObservations, 0, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.sendAndAck(0, 1)
	}},
	{"two records are read at one offset", history.ConflictingObservations, 0, func(s *historyBuilder) {
		s.RecordSend(numberedRecord(0), true)
		s.RecordSend(numberedRecord(1), true)
		s.readRecords(readerWithoutGroup, 0, 0)
		s.readRecords(member1, 0, 1)
	}},
	{"the record read differs from the one acknowledged", history.ConflictingObservations, 0, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.RecordSend(numberedRecord(1), true)
		s.readRecords(readerWithoutGroup, 0, 1)
	}},
	{"a record has two outcomes", history.ConflictingObservations, 0, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.addError(s.RecordFailure(numberedRecord(0)))
	}},
	{"a record that was read is missing from the final log", history.ConflictingObservations, 0, func(s *historyBuilder) {
		for n := range uint32(2) {
			s.RecordSend(numberedRecord(n), true)
			s.addError(s.RecordUnknownOutcome(numberedRecord(n), 1))
		}
		s.readRecords(readerWithoutGroup, 0, 0)
		s.checkFinalLog(1)
	}},
	{"a reader skips a record", history.RecordsSkipped, 2, func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1, 2)
		s.readRecords(readerWithoutGroup, 0, 0)
		s.readRecords(readerWithoutGroup, 2, 2)
	}},
	{"a member starts beyond its group's processed offset", history.RecordsSkipped, 2, func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1, 2)
		s.readRecords(member1, 0, 0)
		s.addError(s.RecordRead(member1, positionAt(1), numberedRecord(1)))
		s.RecordAssignment(member2, testLog)
		s.readRecords(member2, 2, 2)
	}},
	{"a group commits an unprocessed record", history.RecordsSkipped, 1, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.addError(s.RecordRead(member1, positionAt(0), numberedRecord(0)))
		s.addError(s.BeginOffsetQuery(testLog).CheckCommittedOffset("g", 1))
	}},
	{"a reader receives a processed record again", history.OffsetMovedBackwards, 0, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.readRecords(readerWithoutGroup, 0, 0)
		s.readRecords(readerWithoutGroup, 0, 0)
	}},
	{"a member starts below its group's committed offset", history.OffsetMovedBackwards, 0, func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1)
		s.readRecords(member1, 0, 0)
		s.RecordCommit("g", positionAt(0))
		s.RecordAssignment(member2, testLog)
		s.readRecords(member2, 0, 0)
	}},
	{"a high watermark goes back within an epoch", history.OffsetMovedBackwards, 1, func(s *historyBuilder) {
		s.addError(s.BeginOffsetQuery(testLog).CheckHighWatermark(3, 2))
		s.addError(s.BeginOffsetQuery(testLog).CheckHighWatermark(3, 1))
	}},
	{"a record is acknowledged above its epoch's high watermark", history.AboveHighWatermark, 1, func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1)
		s.addError(s.BeginOffsetQuery(testLog).CheckHighWatermark(1, 1))
	}},
	{"read above the high watermark", history.AboveHighWatermark, 1, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.RecordSend(numberedRecord(1), true)
		s.readRecords(readerWithoutGroup, 0, 0, 1)
		s.addError(s.BeginOffsetQuery(testLog).CheckHighWatermark(2, 1))
		s.addError(s.RecordUnknownOutcome(numberedRecord(1), 1))
		s.checkFinalLog(0, 1)
	}},
	{"an accepted commit is lost", history.CommitUndone, 0, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.readRecords(member1, 0, 0)
		s.RecordCommit("g", positionAt(0))
		s.addError(s.BeginOffsetQuery(testLog).CheckCommittedOffset("g", 0))
	}},
	{"an observed commit is lost", history.CommitUndone, -1, func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.readRecords(member1, 0, 0)
		s.addError(s.BeginOffsetQuery(testLog).CheckCommittedOffset("g", 1))
		s.addError(s.BeginOffsetQuery(testLog).CheckCommittedOffset("g", -1))
	}},
	{"a send has no outcome", history.SendNeverReturned, 0, func(s *historyBuilder) {
		s.RecordSend(numberedRecord(0), true)
		s.checkFinalLog()
	}},
}

func TestCheckerReportsKindOfEachViolation(t *testing.T) {
	named := make(map[history.ViolationKind]bool)
	for _, c := range invalidHistories {
		t.Run(c.name, func(t *testing.T) {
			s := &historyBuilder{History: history.New()}
			c.build(s)
			require.Len(t, s.errs, 1, "%v", s.errs)
			v, ok := errors.AsType[*history.Violation](s.errs[0])
			require.True(t, ok)
			require.Equal(t, c.kind, v.Kind, "%v", v)
			require.Equal(t, c.at, v.At.Offset, "%v", v)
			require.ErrorContains(t, v, c.kind.String())
			named[c.kind] = true
		})
	}
	for k := history.AckedRecordLost; k <= history.SendNeverReturned; k++ {
		require.True(t, named[k], "no test case covers violation kind %v", k)
	}
}

// validHistories must not be reported as violations.
var validHistories = []struct {
	name  string
	build func(s *historyBuilder)
}{
	{"empty history", func(s *historyBuilder) { s.checkFinalLog() }},
	{"sent, read, committed", func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1)
		s.RecordAssignment(member1, testLog)
		s.readRecords(member1, 0, 0, 1)
		s.RecordCommit("g", positionAt(1))
		q := s.BeginOffsetQuery(testLog)
		s.addError(q.CheckHighWatermark(1, 2))
		s.addError(q.CheckCommittedOffset("g", 2))
		s.checkFinalLog(0, 1)
	}},
	{"records with unknown outcomes appear up to once per attempt", func(s *historyBuilder) {
		for n := range uint32(3) {
			s.RecordSend(numberedRecord(n), true)
			s.addError(s.RecordUnknownOutcome(numberedRecord(n), 2))
		}
		s.checkFinalLog(2, 0, 2)
	}},
	{"a retried record has a duplicate before or after it", func(s *historyBuilder) {
		for n := range uint32(2) {
			s.RecordSend(numberedRecord(n), true)
			s.addError(s.RecordAck(numberedRecord(n), positionAt(1+log.Offset(n)), 1, 2))
		}
		s.checkFinalLog(0, 0, 1, 1)
	}},
	{"a non-durable record is replaced by another", func(s *historyBuilder) {
		s.RecordSend(numberedRecord(0), false)
		s.addError(s.RecordAck(numberedRecord(0), positionAt(0), 1, 1))
		s.sendAndAck(0, 1)
		s.readRecords(readerWithoutGroup, 0, 1)
		s.checkFinalLog(1)
	}},
	{"two senders have no order between them", func(s *historyBuilder) {
		s.sendAndAck(1, 0)
		other := history.Record{Sender: 2, Number: 9}
		s.RecordSend(other, true)
		s.addError(s.RecordAck(other, positionAt(0), 1, 1))
		for _, err := range s.CheckFinalLogs(map[history.Log][]history.Record{testLog: {other, numberedRecord(0)}}) {
			s.addError(err)
		}
	}},
	{"an unprocessed record is redelivered", func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.addError(s.RecordRead(member1, positionAt(0), numberedRecord(0)))
		s.readRecords(member1, 0, 0)
		s.checkFinalLog(0)
	}},
	{"an uncommitted record is redelivered to the next member", func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1)
		s.readRecords(member1, 0, 0, 1)
		s.RecordCommit("g", positionAt(0))
		s.RecordAssignment(member2, testLog)
		s.readRecords(member2, 1, 1)
		s.checkFinalLog(0, 1)
	}},
	{"committed while a query is in flight", func(s *historyBuilder) {
		s.sendAndAck(0, 0)
		s.readRecords(member1, 0, 0)
		q := s.BeginOffsetQuery(testLog)
		s.RecordCommit("g", positionAt(0))
		s.addError(q.CheckCommittedOffset("g", -1))
		s.checkFinalLog(0)
	}},
	{"acknowledged while a query is in flight", func(s *historyBuilder) {
		q := s.BeginOffsetQuery(testLog)
		s.sendAndAck(0, 0)
		s.addError(q.CheckHighWatermark(1, 0))
		s.checkFinalLog(0)
	}},
	{"a deposed leader returns a stale high watermark", func(s *historyBuilder) {
		s.addError(s.BeginOffsetQuery(testLog).CheckHighWatermark(1, 0))
		s.RecordSend(numberedRecord(0), true)
		s.addError(s.RecordAck(numberedRecord(0), positionAt(0), 2, 1))
		s.readRecords(readerWithoutGroup, 0, 0)
		s.addError(s.BeginOffsetQuery(testLog).CheckHighWatermark(1, 0))
		s.checkFinalLog(0)
	}},
	{"a reassigned reader without a group may start anywhere", func(s *historyBuilder) {
		s.sendAndAck(0, 0, 1, 2)
		s.readRecords(readerWithoutGroup, 0, 0, 1, 2)
		s.RecordAssignment(readerWithoutGroup, testLog)
		s.readRecords(readerWithoutGroup, 1, 1)
		s.checkFinalLog(0, 1, 2)
	}},
}

func TestCheckerAcceptsValidHistories(t *testing.T) {
	for _, c := range validHistories {
		t.Run(c.name, func(t *testing.T) {
			s := &historyBuilder{History: history.New()}
			c.build(s)
			require.Empty(t, s.errs)
		})
	}
}

func TestHistoryCountsSendOutcomesAndProcessedRecords(t *testing.T) {
	s := &historyBuilder{History: history.New()}
	s.sendAndAck(0, 0, 1)
	for n := uint32(2); n < 6; n++ {
		s.RecordSend(numberedRecord(n), true)
	}
	s.addError(s.RecordFailure(numberedRecord(2)))
	s.addError(s.RecordUnknownOutcome(numberedRecord(3), 1))
	require.Empty(t, s.errs)
	sent, acked, failed, unknown := s.SendCounts()
	require.Equal(t, []int{6, 2, 1, 1}, []int{sent, acked, failed, unknown})
	s.readRecords(member1, 0, 0)
	require.EqualValues(t, 1, s.ProcessedEndOffset("g", testLog))
	require.EqualValues(t, 0, s.ProcessedEndOffset("h", testLog))
}

package history_test

import (
	"errors"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest/internal/history"
	"github.com/stretchr/testify/require"
)

var (
	testLog    = history.Log{Topic: "t", Partition: 0}
	soloReader = history.Reader{Name: "reader"}
	member1    = history.Reader{Name: "m1", Group: "g"}
	member2    = history.Reader{Name: "m2", Group: "g"}
)

func rec(number uint32) history.Record      { return history.Record{Sender: 1, Number: number} }
func at(offset log.Offset) history.Position { return history.Position{Log: testLog, Offset: offset} }
func recs(ns ...uint32) (r []history.Record) {
	for _, n := range ns {
		r = append(r, rec(n))
	}
	return r
}

// A script builds a history and collects the violations that it reports.
type script struct {
	*history.History
	errs []error
}

func (s *script) addError(err error) {
	if err != nil {
		s.errs = append(s.errs, err)
	}
}

// acked sends the records with the given numbers, and acknowledges them at consecutive offsets
// starting at from.
func (s *script) acked(from log.Offset, numbers ...uint32) {
	for i, n := range numbers {
		s.Send(rec(n), true)
		s.addError(s.Acked(rec(n), at(from+log.Offset(i)), 1, 1))
	}
}

// read makes r read and process the records with the given numbers, at consecutive offsets starting
// at from.
func (s *script) read(r history.Reader, from log.Offset, numbers ...uint32) {
	for i, n := range numbers {
		p := at(from + log.Offset(i))
		s.addError(s.Read(r, p, rec(n)))
		s.Done(r, p)
	}
}

func (s *script) end(numbers ...uint32) {
	for _, err := range s.End(map[history.Log][]history.Record{testLog: recs(numbers...)}) {
		s.addError(err)
	}
}

// invalidHistories each contain exactly one violation, of the given kind and at the given offset.
var invalidHistories = []struct {
	name  string
	kind  history.Kind
	at    log.Offset
	build func(s *script)
}{
	{"an acknowledged record is replaced in the middle of the log", history.Lost, 1, func(s *script) {
		s.acked(0, 0, 1, 2)
		s.Send(rec(3), true)
		s.addError(s.Unknown(rec(3), 1))
		s.end(0, 3, 2)
	}},
	{"an acknowledged record is at another offset", history.Lost, 0, func(s *script) {
		s.Send(rec(0), true)
		s.addError(s.Acked(rec(0), at(0), 1, 2))
		s.acked(1, 1)
		s.Send(rec(2), true)
		s.addError(s.Unknown(rec(2), 1))
		s.end(2, 1, 0)
	}},
	{"the log ends before an acknowledged record", history.Unseen, 1, func(s *script) {
		s.acked(0, 0, 1)
		s.end(0)
	}},
	{"the group does not reach the log end", history.Unseen, 1, func(s *script) {
		s.acked(0, 0, 1)
		s.read(member1, 0, 0)
		s.end(0, 1)
	}},
	{"the group receives a record and does not process it", history.Unseen, 0, func(s *script) {
		s.acked(0, 0)
		s.addError(s.Read(member1, at(0), rec(0)))
		s.end(0)
	}},
	{"an unsent record is read", history.Unsent, 0, func(s *script) { s.read(soloReader, 0, 7) }},
	{"an unsent record is in the final log", history.Unsent, 0, func(s *script) { s.end(7) }},
	{"an unsent record is acknowledged", history.Unsent, 0, func(s *script) {
		s.addError(s.Acked(rec(0), at(0), 1, 1))
	}},
	{"a failed record is read", history.Unsent, 0, func(s *script) {
		s.Send(rec(0), true)
		s.addError(s.Failed(rec(0)))
		s.read(soloReader, 0, 0)
	}},
	{"a failed record is in the final log", history.Unsent, 0, func(s *script) {
		s.Send(rec(0), true)
		s.addError(s.Failed(rec(0)))
		s.end(0)
	}},
	{"a record appears twice after one attempt", history.Repeated, 0, func(s *script) {
		s.acked(0, 0)
		s.end(0, 0)
	}},
	{"a record appears three times after two attempts", history.Repeated, 0, func(s *script) {
		s.Send(rec(0), true)
		s.addError(s.Unknown(rec(0), 2))
		s.end(0, 0, 0)
	}},
	{"a non-durable record appears twice after one attempt", history.Repeated, 1, func(s *script) {
		s.Send(rec(0), false)
		s.addError(s.Acked(rec(0), at(1), 1, 1))
		s.end(0, 0)
	}},
	{"records are acknowledged out of order", history.OutOfOrder, 0, func(s *script) {
		s.acked(1, 0)
		s.acked(0, 1)
		s.end(1, 0)
	}},
	{"non-durable records are acknowledged out of order", history.OutOfOrder, 0, func(s *script) {
		for n := range uint32(2) {
			s.Send(rec(n), false)
			s.addError(s.Acked(rec(n), at(log.Offset(1-n)), 1, 1))
		}
		s.end(1, 0)
	}},
	{"two records are acknowledged at one offset", history.Inconsistent, 0, func(s *script) {
		s.acked(0, 0)
		s.acked(0, 1)
	}},
	{"two records are read at one offset", history.Inconsistent, 0, func(s *script) {
		s.Send(rec(0), true)
		s.Send(rec(1), true)
		s.read(soloReader, 0, 0)
		s.read(member1, 0, 1)
	}},
	{"the record read differs from the one acknowledged", history.Inconsistent, 0, func(s *script) {
		s.acked(0, 0)
		s.Send(rec(1), true)
		s.read(soloReader, 0, 1)
	}},
	{"a record has two outcomes", history.Inconsistent, 0, func(s *script) {
		s.acked(0, 0)
		s.addError(s.Failed(rec(0)))
	}},
	{"a record that was read is missing from the final log", history.Inconsistent, 0, func(s *script) {
		for n := range uint32(2) {
			s.Send(rec(n), true)
			s.addError(s.Unknown(rec(n), 1))
		}
		s.read(soloReader, 0, 0)
		s.end(1)
	}},
	{"a reader skips a record", history.Skipped, 2, func(s *script) {
		s.acked(0, 0, 1, 2)
		s.read(soloReader, 0, 0)
		s.read(soloReader, 2, 2)
	}},
	{"a member starts beyond its group's processed offset", history.Skipped, 2, func(s *script) {
		s.acked(0, 0, 1, 2)
		s.read(member1, 0, 0)
		s.addError(s.Read(member1, at(1), rec(1)))
		s.Assigned(member2, testLog)
		s.read(member2, 2, 2)
	}},
	{"a group commits an unprocessed record", history.Skipped, 1, func(s *script) {
		s.acked(0, 0)
		s.addError(s.Read(member1, at(0), rec(0)))
		s.addError(s.BeginQuery(testLog).Committed("g", 1))
	}},
	{"a reader receives a processed record again", history.Rewound, 0, func(s *script) {
		s.acked(0, 0)
		s.read(soloReader, 0, 0)
		s.read(soloReader, 0, 0)
	}},
	{"a member starts below its group's committed offset", history.Rewound, 0, func(s *script) {
		s.acked(0, 0, 1)
		s.read(member1, 0, 0)
		s.Commit("g", at(0))
		s.Assigned(member2, testLog)
		s.read(member2, 0, 0)
	}},
	{"a high watermark goes back within an epoch", history.Rewound, 1, func(s *script) {
		s.addError(s.BeginQuery(testLog).HighWatermark(3, 2))
		s.addError(s.BeginQuery(testLog).HighWatermark(3, 1))
	}},
	{"a record is acknowledged above its epoch's high watermark", history.AboveHighWatermark, 1, func(s *script) {
		s.acked(0, 0, 1)
		s.addError(s.BeginQuery(testLog).HighWatermark(1, 1))
	}},
	{"read above the high watermark", history.AboveHighWatermark, 1, func(s *script) {
		s.acked(0, 0)
		s.Send(rec(1), true)
		s.read(soloReader, 0, 0, 1)
		s.addError(s.BeginQuery(testLog).HighWatermark(2, 1))
		s.addError(s.Unknown(rec(1), 1))
		s.end(0, 1)
	}},
	{"an accepted commit is lost", history.Uncommitted, 0, func(s *script) {
		s.acked(0, 0)
		s.read(member1, 0, 0)
		s.Commit("g", at(0))
		s.addError(s.BeginQuery(testLog).Committed("g", 0))
	}},
	{"an observed commit is lost", history.Uncommitted, -1, func(s *script) {
		s.acked(0, 0)
		s.read(member1, 0, 0)
		s.addError(s.BeginQuery(testLog).Committed("g", 1))
		s.addError(s.BeginQuery(testLog).Committed("g", -1))
	}},
	{"a send has no outcome", history.Unanswered, 0, func(s *script) {
		s.Send(rec(0), true)
		s.end()
	}},
}

func TestHistoryClassifiesViolations(t *testing.T) {
	named := make(map[history.Kind]bool)
	for _, c := range invalidHistories {
		t.Run(c.name, func(t *testing.T) {
			s := &script{History: history.New()}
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
	for k := history.Lost; k <= history.Unanswered; k++ {
		require.True(t, named[k], "no test case covers violation kind %v", k)
	}
}

// validHistories must not be reported as violations.
var validHistories = []struct {
	name  string
	build func(s *script)
}{
	{"empty history", func(s *script) { s.end() }},
	{"sent, read, committed", func(s *script) {
		s.acked(0, 0, 1)
		s.Assigned(member1, testLog)
		s.read(member1, 0, 0, 1)
		s.Commit("g", at(1))
		q := s.BeginQuery(testLog)
		s.addError(q.HighWatermark(1, 2))
		s.addError(q.Committed("g", 2))
		s.end(0, 1)
	}},
	{"records with unknown outcomes appear up to once per attempt", func(s *script) {
		for n := range uint32(3) {
			s.Send(rec(n), true)
			s.addError(s.Unknown(rec(n), 2))
		}
		s.end(2, 0, 2)
	}},
	{"a retried record has a duplicate before or after it", func(s *script) {
		for n := range uint32(2) {
			s.Send(rec(n), true)
			s.addError(s.Acked(rec(n), at(1+log.Offset(n)), 1, 2))
		}
		s.end(0, 0, 1, 1)
	}},
	{"a non-durable record is replaced by another", func(s *script) {
		s.Send(rec(0), false)
		s.addError(s.Acked(rec(0), at(0), 1, 1))
		s.acked(0, 1)
		s.read(soloReader, 0, 1)
		s.end(1)
	}},
	{"two senders have no order between them", func(s *script) {
		s.acked(1, 0)
		other := history.Record{Sender: 2, Number: 9}
		s.Send(other, true)
		s.addError(s.Acked(other, at(0), 1, 1))
		for _, err := range s.End(map[history.Log][]history.Record{testLog: {other, rec(0)}}) {
			s.addError(err)
		}
	}},
	{"an unprocessed record is redelivered", func(s *script) {
		s.acked(0, 0)
		s.addError(s.Read(member1, at(0), rec(0)))
		s.read(member1, 0, 0)
		s.end(0)
	}},
	{"an uncommitted record is redelivered to the next member", func(s *script) {
		s.acked(0, 0, 1)
		s.read(member1, 0, 0, 1)
		s.Commit("g", at(0))
		s.Assigned(member2, testLog)
		s.read(member2, 1, 1)
		s.end(0, 1)
	}},
	{"committed while a query is in flight", func(s *script) {
		s.acked(0, 0)
		s.read(member1, 0, 0)
		q := s.BeginQuery(testLog)
		s.Commit("g", at(0))
		s.addError(q.Committed("g", -1))
		s.end(0)
	}},
	{"acknowledged while a query is in flight", func(s *script) {
		q := s.BeginQuery(testLog)
		s.acked(0, 0)
		s.addError(q.HighWatermark(1, 0))
		s.end(0)
	}},
	{"a deposed leader returns a stale high watermark", func(s *script) {
		s.addError(s.BeginQuery(testLog).HighWatermark(1, 0))
		s.Send(rec(0), true)
		s.addError(s.Acked(rec(0), at(0), 2, 1))
		s.read(soloReader, 0, 0)
		s.addError(s.BeginQuery(testLog).HighWatermark(1, 0))
		s.end(0)
	}},
	{"a reassigned reader without a group may start anywhere", func(s *script) {
		s.acked(0, 0, 1, 2)
		s.read(soloReader, 0, 0, 1, 2)
		s.Assigned(soloReader, testLog)
		s.read(soloReader, 1, 1)
		s.end(0, 1, 2)
	}},
}

func TestHistoryAcceptsValidRuns(t *testing.T) {
	for _, c := range validHistories {
		t.Run(c.name, func(t *testing.T) {
			s := &script{History: history.New()}
			c.build(s)
			require.Empty(t, s.errs)
		})
	}
}

func TestCounts(t *testing.T) {
	s := &script{History: history.New()}
	s.acked(0, 0, 1)
	for n := uint32(2); n < 6; n++ {
		s.Send(rec(n), true)
	}
	s.addError(s.Failed(rec(2)))
	s.addError(s.Unknown(rec(3), 1))
	require.Empty(t, s.errs)
	sent, acked, failed, unknown := s.Counts()
	require.Equal(t, []int{6, 2, 1, 1}, []int{sent, acked, failed, unknown})
	s.read(member1, 0, 0)
	require.EqualValues(t, 1, s.Processed("g", testLog))
	require.EqualValues(t, 0, s.Processed("h", testLog))
}

package conditional

import (
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

type (
	result   = partition.ProduceResponse
	response = partition.ProduceIfResponse
)

const expectedEnd = 10

// resultAt returns the result of an append to a log that ends at end.
func resultAt(end log.Offset, code partition.Code) result {
	return result{Code: code, First: end, Epoch: 4, Leader: 2, Start: 1, AppendTime: 99}
}

func TestValidateRejectsMalformedRequests(t *testing.T) {
	build := func(identified, transactional bool) log.Batch {
		var b log.Builder
		b.Reset(nil)
		if identified {
			b.Identify(0, 0, 0)
		}
		if transactional {
			b.SetTransactional()
		}
		b.Append(1, nil, []byte("value"), nil)
		return b.Build()
	}
	valid := build(true, false)
	for _, c := range []struct {
		name  string
		acks  partition.Acks
		end   log.Offset
		batch log.Batch
		want  partition.Code
	}{
		{"lowest offset and producer ID", partition.AcksAll, 0, valid, partition.OK},
		{"acks of the leader", partition.AcksLeader, 0, valid, partition.Malformed},
		{"no acks", partition.AcksNone, 0, valid, partition.Malformed},
		{"negative offset", partition.AcksAll, -1, valid, partition.Malformed},
		{"incomplete header", partition.AcksAll, 0, valid[:log.BatchOverhead-1], partition.Malformed},
		{"no producer ID", partition.AcksAll, 0, build(false, false), partition.Malformed},
		{"transactional", partition.AcksAll, 0, build(true, true), partition.Malformed},
	} {
		req := partition.ProduceIfRequest{ExpectedEnd: c.end, Acks: c.acks}
		require.Equal(t, c.want, Validate(req, c.batch), c.name)
	}
}

func TestAttemptPassesOnFailedAppend(t *testing.T) {
	for _, code := range []partition.Code{partition.NotLeader, partition.StorageFailed} {
		failure := result{Code: code, Epoch: 5, Leader: 3}
		a := NewAttempt(expectedEnd, failure)
		_, needed := a.NeedsLookup()
		require.False(t, needed)
		require.Equal(t, response{ProduceResponse: failure}, a.Response())
	}
}

func TestAttemptRespondsWithoutLookup(t *testing.T) {
	for _, c := range []struct {
		name string
		end  log.Offset
		wait partition.Code
		want response
	}{
		{"appended and committed", 10, partition.OK, response{Outcome: partition.AppendStored, ProduceResponse: resultAt(10, partition.OK)}},
		{"appended and in doubt", 10, partition.TimedOut, response{ProduceResponse: resultAt(10, partition.TimedOut)}},
		{"shorter log", 9, partition.OK, response{Outcome: partition.AppendAhead, End: 9}},
		{"shorter log, not committed", 9, partition.TimedOut, response{ProduceResponse: resultAt(9, partition.NotAvailable)}},
		{"longer log, not committed", 11, partition.Resigned, response{ProduceResponse: resultAt(11, partition.NotAvailable)}},
	} {
		a := NewAttempt(expectedEnd, resultAt(c.end, partition.OK))
		a.FinishWait(c.wait)
		_, needed := a.NeedsLookup()
		require.False(t, needed, c.name)
		require.Equal(t, c.want, a.Response(), c.name)
	}
}

func TestAttemptLooksUpBatchInLongerLog(t *testing.T) {
	for outcome, want := range map[partition.AppendOutcome]result{
		partition.AppendStored:       {First: expectedEnd, Epoch: 3, Leader: 2, Start: 5, AppendTime: 77},
		partition.AppendLost:         {},
		partition.AppendUnverifiable: {},
	} {
		a := NewAttempt(expectedEnd, resultAt(11, partition.OK))
		a.FinishWait(partition.OK)
		epoch, needed := a.NeedsLookup()
		require.True(t, needed)
		require.EqualValues(t, 4, epoch)
		got := a.ResponseAfterLookup(Lookup{Outcome: outcome, Epoch: 3, AppendTime: 77}, 5)
		require.Equal(t, response{Outcome: outcome, End: 11, ProduceResponse: want}, got)
	}
}

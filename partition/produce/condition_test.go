package produce

import (
	"errors"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
	"github.com/stretchr/testify/require"
)

func TestConditionClassifiesAttempts(t *testing.T) {
	type response = partition.ProduceIfResponse
	code := func(c partition.Code) response { return response{Code: c} }
	lost, ahead := response{Outcome: partition.AppendLost, End: 12}, response{Outcome: partition.AppendAhead, End: 8}
	deleted := response{Outcome: partition.AppendUnverifiable, End: 12}
	for name, c := range map[string]struct {
		inDoubt      bool
		resp         response
		err          error
		want         window.Verdict
		wantReason   error
		wantsInDoubt bool
	}{
		"stored":                    {want: window.Written},
		"not sent":                  {err: ErrNotSent, want: window.Retry, wantReason: ErrNotSent},
		"no response":               {err: errNoResponse, want: window.Retry, wantReason: errNoResponse, wantsInDoubt: true},
		"injected":                  {err: injectedError{}, want: window.Refused, wantReason: injectedError{}},
		"injected, unknown":         {err: injectedError{true}, want: window.Refused, wantReason: injectedError{true}, wantsInDoubt: true},
		"leader resigned":           {resp: code(partition.Resigned), want: window.Retry, wantReason: partition.Resigned, wantsInDoubt: true},
		"not the leader":            {resp: code(partition.NotLeader), want: window.Retry, wantReason: partition.NotLeader},
		"older leader":              {resp: code(partition.Unsupported), want: window.Refused, wantReason: partition.Unsupported},
		"denied, in doubt":          {inDoubt: true, resp: code(partition.Denied), want: window.Refused, wantReason: partition.Denied, wantsInDoubt: true},
		"rival won":                 {resp: lost, want: window.Refused, wantReason: ErrConflict},
		"rival won, in doubt":       {inDoubt: true, resp: lost, want: window.Refused, wantReason: ErrConflict},
		"past the end":              {resp: ahead, want: window.Refused, wantReason: ErrConflict},
		"past the end, in doubt":    {inDoubt: true, resp: ahead, want: window.Refused, wantReason: partition.OutOfRange, wantsInDoubt: true},
		"records deleted":           {resp: deleted, want: window.Refused, wantReason: ErrConflict},
		"records deleted, in doubt": {inDoubt: true, resp: deleted, want: window.Refused, wantReason: partition.OutOfRange, wantsInDoubt: true},
	} {
		cond := condition{expectedEnd: 10, inDoubt: c.inDoubt}
		verdict, reason := cond.classify(PartitionEnd{Topic: "t"}, c.resp, c.err)
		require.Equal(t, c.want, verdict, name)
		require.ErrorIs(t, reason, c.wantReason, name)
		require.Equal(t, c.wantsInDoubt, cond.inDoubt, name)
		if errors.Is(reason, ErrConflict) {
			require.Equal(t, &ConflictError{Expected: 10, End: PartitionEnd{Topic: "t", Offset: c.resp.End}}, reason, name)
		}
	}
}

func TestUnresolvedSendIsTakenOnceBySameRecordsAtSameOffset(t *testing.T) {
	var u unresolvedSends
	recs, send := []Record{{Key: []byte("k"), Value: []byte("v")}}, conditionalSend{expectedEnd: 5, batchID: window.BatchID{ID: 7}}
	u.add(send, recs, maxUnresolvedSends)
	for _, other := range [][]Record{
		{{Key: []byte("kv")}}, {recs[0], recs[0]}, {{Key: []byte("k"), Value: []byte("v"), Headers: []log.Header{{Key: "h"}}}},
	} {
		_, ok := u.take(5, other)
		require.False(t, ok, "%v", other)
	}
	_, ok := u.take(6, recs)
	require.False(t, ok)
	got, ok := u.take(5, recs)
	require.True(t, ok)
	require.Equal(t, send.batchID, got.batchID)
	_, ok = u.take(5, recs)
	require.False(t, ok)
}

func TestUnresolvedSendsEvictOldest(t *testing.T) {
	var u unresolvedSends
	for end := range log.Offset(maxUnresolvedSends + 1) {
		u.add(conditionalSend{expectedEnd: end}, []Record{{}}, maxUnresolvedSends)
	}
	require.Len(t, u.byArguments, maxUnresolvedSends)
	for end, want := range []bool{false, true} {
		_, ok := u.take(log.Offset(end), []Record{{}})
		require.Equal(t, want, ok)
	}
}

package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func fetchOfReplicaBehind(seq int64, end, ack log.Offset) Fetched {
	return modifiedCopy(followerFetch(3, seq, end, ack), func(f *Fetched) { f.Partition.Behind = true })
}

// newLeaderWithoutFollower3 returns a leader whose log ended at 5 when its epoch began.
func newLeaderWithoutFollower3() *Leader {
	return newTestLeader(func(c *LeaderConfig) {
		c.State.ISR = brokerIDs{1, 2}
		c.End, c.Flushed, c.HighWatermark = 5, 5, 3
	})
}

func TestLeaderConfirmsCatchUpOnlyWithAllCommittedRecords(t *testing.T) {
	atEnd := fetchOfReplicaBehind(1, 5, 5)
	committedTo10 := []Input{Appended{10}, Flushed{10}, fetchAckedUpTo(2, 1, 10)}
	for name, tt := range map[string]struct {
		in   []any
		want bool
	}{
		"at the start of the epoch":            {[]any{atEnd}, true},
		"before its flush":                     {[]any{fetchOfReplicaBehind(1, 5, 0)}, true},
		"at an outdated high watermark":        {[]any{fetchOfReplicaBehind(1, 4, 4)}, false},
		"below the high watermark":             {[]any{committedTo10, fetchOfReplicaBehind(1, 9, 9)}, false},
		"at the high watermark, below the end": {[]any{committedTo10, Appended{12}, fetchOfReplicaBehind(1, 10, 10)}, true},
		"with a diverging log":                 {[]any{modifiedCopy(atEnd, func(f *Fetched) { f.LogEnd = 4 })}, false},
		"in a duplicate fetch":                 {[]any{atEnd, atEnd}, false},
		"in an earlier epoch":                  {[]any{withLeaderEpoch(atEnd, 4)}, false},
		"in an ack, whose response is ignored": {[]any{modifiedCopy(atEnd, func(f *Fetched) { f.Partition.MaxBytes = 0 })}, false},
		"already confirmed":                    {[]any{modifiedCopy(atEnd, func(f *Fetched) { f.Partition.CaughtUp = true })}, false},
		"not behind":                           {[]any{fetchAckedUpTo(3, 1, 5)}, false},
	} {
		verdict := runLeader(t, newLeaderWithoutFollower3(), tt.in...).Fetch
		answer := verdict.Answer(testPartitionID)
		require.Equal(t, tt.want, answer.CaughtUp, name)
		require.Equal(t, tt.want, verdict.News, "%s: only a confirmation cuts the fetch short", name)
	}
}

func TestLeaderProposesFollowerOnlyOnceItsLabelIsCleared(t *testing.T) {
	l := newLeaderWithoutFollower3()
	require.Nil(t, runLeader(t, l, fetchAckedUpTo(2, 1, 5), fetchOfReplicaBehind(1, 5, 5)).Propose)
	require.Nil(t, runLeader(t, l, Tick{}).Propose)
	require.NotNil(t, runLeader(t, l, fetchAckedUpTo(3, 2, 5)).Propose)
}

func TestFollowerKeepsConfirmationUntilItsLogIsReset(t *testing.T) {
	f := newTestFollower(nil)
	isConfirmed := func() bool {
		req, ok := f.Request(testStartTime, 0, 1)
		require.True(t, ok)
		return req.CaughtUp
	}
	require.False(t, isConfirmed())

	confirmation := fetchResponse(func(in *Answered) { in.Answer.CaughtUp = true })
	require.True(t, confirmation.Answer.HasUpdate(nil, 8, 2))
	require.False(t, f.Step(testStartTime, modifiedCopy(confirmation, func(in *Answered) { in.Sequence = 7 })).CaughtUp, "the response is outdated")
	require.True(t, f.Step(testStartTime, confirmation).CaughtUp)
	require.False(t, f.Step(testStartTime, fetchResponse(nil)).CaughtUp)
	require.True(t, isConfirmed())

	require.NotNil(t, f.Step(testStartTime, errorResponse(partition.OutOfRange, 15, 20)).Reset)
	f.Step(testStartTime, LogWritten{Start: 15, End: 15, Flushed: 15, LastEpoch: log.NoEpoch})
	require.False(t, isConfirmed())
}

func TestCatchUpTravelsInOptionalFields(t *testing.T) {
	request := FetchRequest{Partitions: []FetchPartition{{Behind: true}, {Throttled: true}, {Behind: true, CaughtUp: true}}}
	gotRequest, err := decodeFetchRequest(encode(&request))
	require.NoError(t, err)
	require.Equal(t, request, gotRequest)
	plain := encode(&FetchRequest{Partitions: make([]FetchPartition, 3)})
	require.Equal(t, plain, encode(&request)[:len(plain)])

	response := FetchResponse{Partitions: []FetchAnswer{{LeaderTime: 1}, {CaughtUp: true}}}
	gotResponse, err := decodeFetchResponse(encode(&response))
	require.NoError(t, err)
	require.Equal(t, response, gotResponse)
	plain = encode(&FetchResponse{Partitions: make([]FetchAnswer, 2)})
	require.Equal(t, plain, encode(&response)[:len(plain)])
}

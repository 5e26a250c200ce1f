package handlercommit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"

	"github.com/samsalog/samsa/partition/topics/deadletter"
)

func TestCountUnfinishedAddsListedRecordsAndJobs(t *testing.T) {
	open := []Record{{Offset: 700}}
	retries := []Record{{700, 2, time.Time{}}, {701, 0, now.Add(time.Minute)}, {Offset: 890}}
	checkpoint := func(waiting, scheduled int) *Checkpoint {
		summary := Summary{Waiting: waiting, WaitingSince: 11, LastRetryAt: 12, Scheduled: scheduled, NextDue: 13}
		return &Checkpoint{Log: 1, Owner: 2, Replayed: 3, StoredBefore: 890, RationFullAt: 4, Summary: summary}
	}
	for name, tt := range map[string]struct {
		state State
		want  int
	}{
		"no metadata":             {State{}, 0},
		"only takeovers":          {State{UncleanTakeovers: 2}, 0},
		"empty wait log":          {State{Checkpoint: checkpoint(0, 0)}, 0},
		"open before finished":    {State{Unfinished: open}, 1},
		"retries and open":        {State{Unfinished: retries}, 3},
		"intent of a dead letter": {State{Unfinished: open, LetterIntents: []deadletter.Intent{{Offset: 700}}}, 1},
		"listed jobs and open":    {State{Unfinished: retries, Checkpoint: checkpoint(2, 0)}, 3},
		"omitted jobs":            {State{Checkpoint: checkpoint(5000, 0), OmitsJobs: true}, 5000},
		"scheduled jobs":          {State{Checkpoint: checkpoint(0, 7)}, 7},
	} {
		tt.state.NextOffset = 900
		tt.state.CommittedAt = now
		count, ok := CountUnfinished(tt.state.Encode(700), 700)
		require.True(t, ok, name)
		require.Equal(t, tt.want, count, name)
	}
}

func TestCountUnfinishedIsZeroForOtherPrograms(t *testing.T) {
	for _, foreign := range []string{"h", "host1", "h3AAAAAAAA", "h1.example.com", "h2-worker", "h1:9092", "h1", "h264", "h1abcdefg", `{"h1":7}`} {
		count, ok := CountUnfinished(foreign, 700)
		require.True(t, ok, foreign)
		require.Zero(t, count, foreign)
	}
}

func TestCountUnfinishedFailsForMalformedMetadataOfHandler(t *testing.T) {
	s := State{NextOffset: 900, CommittedAt: now, Unfinished: []Record{{Offset: 700, FailedAttempts: 1}}}
	plain := s.Encode(700)
	s.Checkpoint = &Checkpoint{Scheduled: 1}
	withJobs := s.Encode(700)
	for name, metadata := range map[string]string{
		"shortest":                  "h1abcdefgh",
		"only line breaks":          "h1\r\n\r\n\r\n\r\n",
		"invalid base64":            plain + "!!",
		"later separator":           "h1abcdefgh.example.com",
		"truncated record":          plain[:len(plain)-1],
		"truncated checkpoint":      withJobs[:len(withJobs)-8],
		"one bit of a checkpoint":   withJobs[:len(plain)+1],
		"omitted jobs, no wait log": "h2" + plain[2:],
	} {
		_, ok := CountUnfinished(metadata, 700)
		require.False(t, ok, name)
	}
}

func TestHasReadAheadComparesNextOffsetWithCommit(t *testing.T) {
	require.True(t, HasReadAhead(fullState.Encode(700)))
	s := State{NextOffset: 701, UncleanTakeovers: 1}
	require.True(t, HasReadAhead(s.Encode(700)))
	require.True(t, HasReadAhead(s.Encode(700)+"!"))
	require.False(t, HasReadAhead(s.Encode(701)))
	require.False(t, HasReadAhead("x1AQAB"))
	require.False(t, HasReadAhead("h1"))
}

func TestFirstNeededOffsetPassesOnlyJobsWithACopy(t *testing.T) {
	waitTopic, other := [16]byte{1}, [16]byte{2}
	inMemory := State{NextOffset: 9, CommittedAt: time.UnixMilli(1), Unfinished: []Record{{Offset: 2}, {Offset: 6}}}
	storedBefore := func(offset log.Offset) string {
		s := inMemory
		s.Checkpoint = &Checkpoint{Log: Fingerprint(waitTopic), StoredBefore: offset}
		return s.Encode(2)
	}
	require.EqualValues(t, 2, FirstNeededOffset("another program's", 2, waitTopic))
	require.EqualValues(t, 2, FirstNeededOffset(inMemory.Encode(2), 2, waitTopic))
	require.EqualValues(t, 2, FirstNeededOffset(storedBefore(7), 2, other))
	require.EqualValues(t, 6, FirstNeededOffset(storedBefore(6), 2, waitTopic))
	require.EqualValues(t, 9, FirstNeededOffset(storedBefore(7), 2, waitTopic))
}

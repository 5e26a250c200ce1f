package window

import (
	"encoding/base64"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/backlog"
)

var now = time.UnixMilli(1_700_000_000_000)

func TestCommitStateRoundTrip(t *testing.T) {
	tests := map[string]struct {
		from samsa.Offset
		commitState
		text string
	}{
		"one record has failed twice":       {700, commitState{nextOffset: 701, committedAt: now, uncleanTakeovers: 1, unfinishedRecords: []unfinishedRecord{{700, 2, now.Add(3 * time.Second)}}}, "h1AYDQlf+8MQEBAgM"},
		"handled records between open ones": {700, commitState{nextOffset: 900, committedAt: now, uncleanTakeovers: 0, unfinishedRecords: []unfinishedRecord{{700, 0, time.Time{}}, {750, 1, time.Time{}}, {899, 0, now.Add(time.Second)}}}, "h1yAGA0JX/vDEAAGUBAKsCAAE"},
		"no open records":                   {5, commitState{nextOffset: 5, committedAt: now, uncleanTakeovers: 4}, "h1AIDQlf+8MQQ"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tt.text, tt.encode(tt.from))
			got, ok := decodeCommitState(tt.text, tt.from)
			require.True(t, ok)
			require.Equal(t, tt.commitState, got)
		})
	}
	require.Empty(t, commitState{nextOffset: 5, committedAt: now}.encode(5), "the offset alone describes the state")
}

func TestLargestCommitStateFitsInMetadata(t *testing.T) {
	s := commitState{nextOffset: Limit << 27, committedAt: now, uncleanTakeovers: math.MaxInt32}
	for i := range samsa.Offset(Limit) {
		s.unfinishedRecords = append(s.unfinishedRecords, unfinishedRecord{i<<27 - 1&i, math.MaxInt, now.Add(1000 * time.Hour)})
	}
	text := s.encode(0)
	require.Greater(t, len(text), 3500)
	require.Less(t, len(text), 3900)

	for i := range s.unfinishedRecords { // gaps larger than any real partition has
		s.unfinishedRecords[i].offset = samsa.Offset(i) << 50
	}
	s.nextOffset = Limit << 50
	require.Empty(t, s.encode(0), "an oversized state is omitted")
}

func TestCommitStateAtBusyLimitFitsInMetadata(t *testing.T) {
	for _, tt := range []struct {
		gap      samsa.Offset
		attempts int
		delay    time.Duration
	}{
		{63, math.MaxInt, 1000 * time.Hour},
		{1<<13 - 1, 127, 1000 * time.Hour},
		{1<<20 - 1, 127, 4 * time.Hour},
	} {
		s := commitState{nextOffset: busyLimit * tt.gap, committedAt: now, uncleanTakeovers: math.MaxInt32}
		for i := range samsa.Offset(busyLimit) {
			s.unfinishedRecords = append(s.unfinishedRecords, unfinishedRecord{i * tt.gap, tt.attempts, now.Add(tt.delay)})
		}
		require.NotEmpty(t, s.encode(0), tt)
	}
}

func TestUnrecognizedCommitMetadataIsIgnored(t *testing.T) {
	good := commitState{nextOffset: 900, committedAt: now, unfinishedRecords: []unfinishedRecord{{offset: 700}, {offset: 750}}}.encode(700)
	for _, text := range []string{"", "h", "h1", "note", "h2" + good[2:], "h1!!", good[:len(good)-2], good + "AA", strings.Replace(good, "h1y", "h1_", 1)} {
		_, ok := decodeCommitState(text, 700)
		require.False(t, ok, text)
		w := New(samsa.Position{Offset: 700, Metadata: text}, 10)
		w.Take(now, 700, 0, &Item{})
		require.NotNil(t, w.Start(now), "the record is repeated, and not lost")
	}
}

// Release c2f5cd0 cuts off the prefix "h1", and passes the rest to the base64 decoder.
func TestCheckpointIsInvisibleToEarlierRelease(t *testing.T) {
	s := commitState{nextOffset: 900, committedAt: now, unfinishedRecords: []unfinishedRecord{{offset: 700}, {offset: 750}}}
	want, err := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(s.encode(700), "h1"))
	require.NoError(t, err)
	s.checkpoint = &backlog.Checkpoint{Log: 1, Owner: math.MaxUint64, Replayed: 3, StoredBefore: 701, Summary: backlog.Summary{Waiting: 1, Scheduled: 2, NextDue: 1e9}}
	got, err := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(s.encode(700), "h1"))
	require.NoError(t, err)
	require.Equal(t, want, got)

	for _, s.omitsJobs = range []bool{false, true} {
		decoded, ok := decodeCommitState(s.encode(700), 700)
		require.True(t, ok)
		require.Equal(t, s, decoded)
		require.Equal(t, !s.omitsJobs, strings.HasPrefix(s.encode(700), "h1"))
		c := ParseCommit(samsa.Position{Offset: 700, Metadata: s.encode(700)})
		require.EqualValues(t, 750, c.ResumeOffset())
		require.EqualValues(t, 700, c.WithoutWaitLog().ResumeOffset())
		require.Equal(t, s.omitsJobs, c.WithoutWaitLog().Unfinished(720))
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("h1AYDQlf+8MQEBAgM", int64(700))
	f.Add("h1yAGA0JX/vDEAAGUBAKsCAAE", int64(700))
	f.Add(commitState{nextOffset: 9, unfinishedRecords: []unfinishedRecord{{offset: 7}}, checkpoint: new(backlog.Checkpoint), omitsJobs: true}.encode(5), int64(5))
	f.Fuzz(func(t *testing.T, text string, from int64) {
		s, ok := decodeCommitState(text, samsa.Offset(max(from, 0)))
		if !ok || len(text) > maxMetadataBytes {
			return
		}
		before := samsa.Offset(max(from, 0))
		for _, e := range s.unfinishedRecords {
			require.GreaterOrEqual(t, e.offset, before)
			require.Less(t, e.offset, s.nextOffset)
			before = e.offset + 1
		}
		again, _ := decodeCommitState(s.encode(samsa.Offset(max(from, 0))), samsa.Offset(max(from, 0)))
		if len(s.unfinishedRecords) > 0 {
			require.Equal(t, s, again)
		}
	})
}

func TestCommitStateMayFillMetadataExactly(t *testing.T) {
	s := commitState{nextOffset: 4000}
	for offset := range samsa.Offset(3066) {
		s.unfinishedRecords = append(s.unfinishedRecords, unfinishedRecord{offset: offset})
	}
	require.Len(t, s.encode(0), maxMetadataBytes)
	s.unfinishedRecords = append(s.unfinishedRecords, unfinishedRecord{offset: 3066})
	require.Empty(t, s.encode(0))
}

func TestCommitStateThatListsUnreadRecordIsRejected(t *testing.T) {
	s := commitState{nextOffset: 9, unfinishedRecords: []unfinishedRecord{{offset: 9}}}
	_, ok := decodeCommitState(s.encode(5), 5)
	require.False(t, ok)
}

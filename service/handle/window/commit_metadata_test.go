package window

import (
	"encoding/base64"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

var now = time.UnixMilli(1_700_000_000_000)

func TestLargestCommitStateFitsInMetadata(t *testing.T) {
	s := handlercommit.State{NextOffset: Limit << 27, CommittedAt: now, UncleanTakeovers: math.MaxInt32}
	for i := range samsa.Offset(Limit) {
		s.Unfinished = append(s.Unfinished, handlercommit.Record{Offset: i<<27 - 1&i, FailedAttempts: math.MaxInt, NextAttemptAt: now.Add(1000 * time.Hour)})
	}
	text := s.Encode(0)
	require.Greater(t, len(text), 3500)
	require.Less(t, len(text), 3900)

	for i := range s.Unfinished { // gaps larger than any real partition has
		s.Unfinished[i].Offset = samsa.Offset(i) << 50
	}
	s.NextOffset = Limit << 50
	require.Empty(t, s.Encode(0), "an oversized state is omitted")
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
		s := handlercommit.State{NextOffset: busyLimit * tt.gap, CommittedAt: now, UncleanTakeovers: math.MaxInt32}
		for i := range samsa.Offset(busyLimit) {
			s.Unfinished = append(s.Unfinished, handlercommit.Record{Offset: i * tt.gap, FailedAttempts: tt.attempts, NextAttemptAt: now.Add(tt.delay)})
		}
		require.NotEmpty(t, s.Encode(0), tt)
	}
}

func TestUnrecognizedCommitMetadataIsIgnored(t *testing.T) {
	good := handlercommit.State{NextOffset: 900, CommittedAt: now, Unfinished: []handlercommit.Record{{Offset: 700}, {Offset: 750}}}.Encode(700)
	for _, text := range []string{"", "h", "h1", "note", "h2" + good[2:], "h1!!", good[:len(good)-2], good + "AA", strings.Replace(good, "h1y", "h1_", 1)} {
		_, ok := handlercommit.Parse(text, 700)
		require.False(t, ok, text)
		w := New(samsa.Position{Offset: 700, Metadata: text}, 10)
		w.Take(now, 700, 0, &Item{})
		require.NotNil(t, w.Start(now), "the record is repeated, and not lost")
	}
}

// Release c2f5cd0 cuts off the prefix "h1", and passes the rest to the base64 decoder.
func TestCheckpointIsInvisibleToEarlierRelease(t *testing.T) {
	s := handlercommit.State{NextOffset: 900, CommittedAt: now, Unfinished: []handlercommit.Record{{Offset: 700}, {Offset: 750}}}
	want, err := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(s.Encode(700), "h1"))
	require.NoError(t, err)
	s.Checkpoint = &handlercommit.Checkpoint{Log: 1, Owner: math.MaxUint64, Replayed: 3, StoredBefore: 701, Waiting: 1, Scheduled: 2, NextDue: 1e9}
	got, err := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(s.Encode(700), "h1"))
	require.NoError(t, err)
	require.Equal(t, want, got)

	for _, s.OmitsJobs = range []bool{false, true} {
		decoded, ok := handlercommit.Parse(s.Encode(700), 700)
		require.True(t, ok)
		require.Equal(t, s, decoded)
		require.Equal(t, !s.OmitsJobs, strings.HasPrefix(s.Encode(700), "h1"))
		c := ParseCommit(samsa.Position{Offset: 700, Metadata: s.Encode(700)})
		require.EqualValues(t, 750, c.ResumeOffset())
		require.EqualValues(t, 700, c.WithoutWaitLog().ResumeOffset())
		require.Equal(t, s.OmitsJobs, c.WithoutWaitLog().Unfinished(720))
	}
}

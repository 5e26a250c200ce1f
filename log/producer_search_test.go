package log_test

import (
	"math"
	"math/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
)

func newSearchedLog(t *testing.T) *log.Log {
	l, _, err := log.Open(log.NewMemFS(), "events", log.Config{SegmentBytes: 4 << 10})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func sequencedBatch(id int64, epoch int16, sequence int32, count, valueBytes int) log.Batch {
	var b log.Builder
	b.Identify(id, epoch, sequence)
	for range count {
		b.Append(int64(sequence), nil, make([]byte, valueBytes), nil)
	}
	return b.Build()
}

func TestFindOriginalFindsAllBatchesThatTheTableHasForgotten(t *testing.T) {
	l := newSearchedLog(t)
	s := testProducers{t: t, rng: rand.New(rand.NewSource(1)), sentByProducerID: make(map[int64][]sentBatch)}
	s.appendRandomBatches(l, 400)
	for id, sent := range s.sentByProducerID {
		for i, want := range sent {
			b := s.newBatch(id, want.sequence, want.recordCount)
			first, found := l.FindOriginal(b)
			require.Equal(t, i < len(sent)-5, found)
			require.True(t, !found || first == want.firstOffset)
			_, found = l.FindOriginal(s.newBatch(id, want.sequence, want.recordCount+1))
			require.False(t, found, "a batch with other records is no repetition")
		}
		_, found := l.FindOriginal(s.newBatch(id, 1000, 1))
		require.False(t, found, "an early batch is no repetition")
	}
}

func TestFindOriginalTellsEpochsApartAndFollowsWrappingSequences(t *testing.T) {
	l := newSearchedLog(t)
	const last = math.MaxInt32
	appendAll(t, l, sequencedBatch(1, 0, last-1, 1, 1), sequencedBatch(1, 1, last, 1, 1))
	for sequence := range int32(5) {
		appendAll(t, l, sequencedBatch(1, 1, sequence, 1, 1))
	}
	first, found := l.FindOriginal(sequencedBatch(1, 1, last, 1, 1))
	require.True(t, found)
	require.EqualValues(t, 1, first)
	timestamp, _ := l.TimestampOfOriginal(sequencedBatch(1, 1, last, 1, 1))
	require.EqualValues(t, last, timestamp)
	for _, b := range []log.Batch{sequencedBatch(1, 0, last-1, 1, 1), sequencedBatch(1, 1, last-1, 1, 1), sequencedBatch(2, 1, last, 1, 1)} {
		_, found = l.FindOriginal(b)
		require.False(t, found)
	}
}

func TestFindOriginalGivesUpBehindTooManyOtherBatches(t *testing.T) {
	sample.Heavy(t)
	for others, want := range map[int]bool{60: true, 121: false} {
		l := newSearchedLog(t)
		appendAll(t, l, sequencedBatch(1, 0, 0, 1, 1))
		for sequence := range int32(others) {
			appendAll(t, l, sequencedBatch(2, 0, sequence, 1, 1_000_000))
		}
		for sequence := range int32(5) {
			appendAll(t, l, sequencedBatch(1, 0, 1+sequence, 1, 1))
		}
		_, found := l.FindOriginal(sequencedBatch(1, 0, 0, 1, 1))
		require.Equal(t, want, found, others)
	}
}

func TestFindOriginalIgnoresAnAncientSequence(t *testing.T) {
	for distance, want := range map[int32]bool{1 << 20: true, 1<<20 + 1: false} {
		l := newSearchedLog(t)
		appendAll(t, l, sequencedBatch(1, 0, 0, 1, 1))
		for sequence := int32(1); sequence < distance; sequence += 1 << 16 {
			appendAll(t, l, sequencedBatch(1, 0, sequence, int(min(1<<16, distance-sequence)), 0))
		}
		for sequence := range int32(5) {
			appendAll(t, l, sequencedBatch(1, 0, distance+sequence, 1, 1))
		}
		_, found := l.FindOriginal(sequencedBatch(1, 0, 0, 1, 1))
		require.Equal(t, want, found, distance)
	}
}

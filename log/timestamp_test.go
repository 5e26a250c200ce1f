package log_test

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

func recordTimestamps(t *testing.T, b log.Batch) (all []int64) {
	t.Helper()
	require.NoError(t, b.Check())
	for rec, err := range b.Records() {
		require.NoError(t, err)
		all = append(all, rec.Timestamp)
	}
	return all
}

func TestAppendTimeReplacesRecordTimestampsUnlessClientSetsIt(t *testing.T) {
	sent := batchWithTimestamps(5, 900, 7)
	original := slices.Clone(sent)
	stamped := sent.WithAppendTime(100)
	require.Equal(t, original, sent)
	require.Equal(t, []int64{100, 100, 100}, recordTimestamps(t, stamped))

	l, _, err := log.Open(log.NewMemFS(), "a", log.Config{})
	require.NoError(t, err)
	defer l.Close()
	valid, _, err := l.Validate(t.Context(), stamped, log.MaxInflatedBytes)
	require.NoError(t, err)
	require.Equal(t, original, valid)
}

func TestHasTimestampBeforeIgnoresMissingTimestamps(t *testing.T) {
	l, _, err := log.Open(log.NewMemFS(), "a", log.Config{})
	require.NoError(t, err)
	defer l.Close()
	for limit, want := range map[int64]bool{5: false, 6: true} {
		got, err := l.HasTimestampBefore(t.Context(), batchWithTimestamps(9, -1, 5, 7), limit)
		require.NoError(t, err)
		require.Equal(t, want, got, "before %d", limit)
	}
}

func TestTimestampOfOriginalSurvivesRestart(t *testing.T) {
	const producerIDPos, epochPos, sequencePos = 43, 51, 53
	batch := func(sequence uint32) log.Batch {
		b := batchWithTimestamps(5)
		binary.BigEndian.PutUint64(b[producerIDPos:], 7)
		binary.BigEndian.PutUint16(b[epochPos:], 0)
		binary.BigEndian.PutUint32(b[sequencePos:], sequence)
		return b
	}
	fsys := log.NewMemFS()
	l, _, err := log.Open(fsys, "a", log.Config{})
	require.NoError(t, err)
	for sequence := range uint32(2) {
		_, err = l.Append(0, batch(sequence).WithAppendTime(100+int64(sequence)))
		require.NoError(t, err)
	}
	require.NoError(t, l.Close())
	l, _, err = log.Open(fsys, "a", log.Config{})
	require.NoError(t, err)
	defer l.Close()
	for sequence, want := range []int64{100, 101, 0} {
		got, ok := l.TimestampOfOriginal(batch(uint32(sequence)))
		require.Equal(t, []any{want, want != 0}, []any{got, ok})
	}
}

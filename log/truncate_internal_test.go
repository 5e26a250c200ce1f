package log

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTruncateAtRecoveryPointLowersOnlyFlushedEnd(t *testing.T) {
	l := logWithOneFullSegment(t)
	require.NoError(t, l.AdvanceRecoveryPoint())
	want := l.checkpoint.lastSlot
	require.EqualValues(t, 1, want.recoveryPoint)
	_, err := l.Append(0, clientBatch(7, 0, 0, 1))
	require.NoError(t, err)
	_, err = l.Flush()
	require.NoError(t, err)

	require.NoError(t, l.Truncate(1))
	want.sequence = l.checkpoint.lastSlot.sequence
	require.Equal(t, want, l.checkpoint.lastSlot)
}

// A flush can use the journal only if the flushed position is in the active segment.
func TestTruncateAtFlushedEndMovesFlushedPositionToActiveSegment(t *testing.T) {
	l := logWithOneFullSegment(t)
	_, err := l.Append(0, batchOfSize(100))
	require.NoError(t, err)
	before := l.checkpoint.lastSlot

	require.NoError(t, l.Truncate(1))
	require.Same(t, l.activeSegment, l.flushedPos.segment)
	require.Equal(t, before, l.checkpoint.lastSlot, "the checkpoint needs no write")
}

func TestResetMayMissProducersOnlyAboveOffsetZero(t *testing.T) {
	for start, want := range map[Offset]error{0: ErrOutOfSequence, 1: ErrUnknownProducer} {
		l := logWithOneFullSegment(t)
		require.NoError(t, l.Reset(start))
		_, _, err := l.CheckProducer(clientBatch(7, 0, 5, 1))
		require.ErrorIs(t, err, want)
		require.Equal(t, start > 0, l.checkpoint.lastSlot.hasProducerState)
	}
}

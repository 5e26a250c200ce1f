package gaps

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestSkipEmptyOffsetsBackwardStopsNearLastRecordInFewReads(t *testing.T) {
	const low, high = 5, 1 << 40
	for _, last := range []samsa.Offset{low - 1, low, 1000, 1 << 39, high - maxUnskippedOffsets - 1, high - 1} {
		calls := 0
		end, err := SkipEmptyOffsetsBackward(low, high, func(from, to samsa.Offset) (bool, error) {
			calls++
			require.True(t, low <= from && from < to && to <= high)
			return from <= last, nil
		})
		require.NoError(t, err)
		require.Greater(t, end, last)
		require.LessOrEqual(t, end, last+maxUnskippedOffsets)
		require.LessOrEqual(t, calls, 80)
	}
}

func TestBackwardScanSkipsNoOffsetsAfterReadError(t *testing.T) {
	end, err := SkipEmptyOffsetsBackward(0, 100, func(_, _ samsa.Offset) (bool, error) { return false, errors.ErrUnsupported })
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.EqualValues(t, 100, end)
}

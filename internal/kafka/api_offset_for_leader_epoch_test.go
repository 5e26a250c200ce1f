package kafka

import (
	"slices"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

func TestLeaderEpochEndOffsetIsFoundInLog(t *testing.T) {
	type record struct {
		offset log.Offset
		epoch  log.Epoch
	}
	long := make([]record, 0, 100_000)
	for i := range log.Offset(100_000) {
		long = append(long, record{i + 7, log.Epoch(i / 40_000)})
	}
	compacted := []record{{3, 1}, {4, 1}, {9, 2}, {10, 4}, {15, 4}, {16, 7}}
	for _, tt := range []struct {
		name       string
		records    []record
		start, end log.Offset
		wanted     log.Epoch
		epoch      log.Epoch
		wantEnd    log.Offset
		maxCalls   int
	}{
		{"no records", nil, 5, 5, 3, 3, 5, 0},
		{"the newest epoch", long, 7, 100_007, 2, 2, 100_007, 1},
		{"a later epoch without records", long, 7, 100_007, 5, 2, 100_007, 1},
		{"the epoch before", long, 7, 100_007, 1, 1, 80_007, 40},
		{"the first epoch", long, 7, 100_007, 0, 0, 40_007, 40},
		{"gaps: before all", compacted, 2, 20, 0, 0, 3, 10},
		{"gaps: the first", compacted, 2, 20, 1, 1, 9, 10},
		{"gaps: one that is missing", compacted, 2, 20, 3, 2, 10, 10},
		{"gaps: in the middle", compacted, 2, 20, 4, 4, 16, 10},
		{"gaps: the last", compacted, 2, 20, 7, 7, 20, 10},
	} {
		calls := 0
		epoch, end, err := searchEpochEndOffset(tt.wanted, tt.start, tt.end, func(at log.Offset) (log.Epoch, log.Offset, error) {
			calls++
			i, _ := slices.BinarySearchFunc(tt.records, at, func(r record, at log.Offset) int { return int(r.offset - at) })
			if i == len(tt.records) {
				return 0, tt.end, nil
			}
			return tt.records[i].epoch, tt.records[i].offset, nil
		})
		require.NoError(t, err)
		require.Equal(t, tt.epoch, epoch, tt.name)
		require.Equal(t, tt.wantEnd, end, tt.name)
		require.LessOrEqual(t, calls, tt.maxCalls, tt.name)
	}
}

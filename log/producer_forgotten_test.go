package log

import (
	"testing"

	"github.com/samsalog/samsa/log/batchheader"
	"github.com/stretchr/testify/require"
)

func TestMayHaveForgottenKnownProducer(t *testing.T) {
	const plain, marked, open = 1, 2, 3
	table := newProducerTable()
	table.applyBatch(clientBatchAt(0, plain, 1, 10, 1), 1000)
	table.applyBatch(markerAt(1, Marker{ProducerID: marked, ProducerEpoch: 1}, 1000), 1000)
	table.applyBatch(withAttrs(clientBatchAt(2, open, 1, 10, 1), batchheader.AttrTransactional), 1000)
	for name, c := range map[string]struct {
		batch              Batch
		want, afterRestore bool
	}{
		"a later sequence":          {clientBatch(plain, 1, 20, 1), false, true},
		"an earlier sequence":       {clientBatch(plain, 1, 5, 1), false, false},
		"a later epoch":             {clientBatch(plain, 2, 5, 1), false, true},
		"an earlier epoch":          {clientBatch(plain, 0, 20, 1), false, false},
		"the epoch of a marker":     {clientBatch(marked, 1, 20, 1), true, true},
		"an epoch after a marker's": {clientBatch(marked, 2, 20, 1), false, false},
		"an open transaction":       {clientBatch(open, 1, 20, 1), false, false},
	} {
		require.Equal(t, c.want, table.mayHaveForgotten(c.batch, 0, 0), name)
		require.Equal(t, c.afterRestore, table.mayHaveForgotten(c.batch, 0, 3), name)
	}
}

func TestMayHaveForgottenEvictedProducer(t *testing.T) {
	table, next := newProducerTable(), clientBatch(0, 0, 1, 1)
	for id := range int64(maxProducers + 1) {
		require.False(t, table.mayHaveForgotten(next, 1000, 0))
		table.applyBatch(clientBatchAt(Offset(id), id, 0, 0, 1), 1000+id)
	}
	require.True(t, table.mayHaveForgotten(next, 1000, 0))
	require.False(t, table.mayHaveForgotten(next, 1001, 0), "it started after the evicted producer's last batch")
}

func TestRestoredBelowIgnoresTheOffsetsOfABusyLog(t *testing.T) {
	var l Log
	for base := Offset(0); base < 3*restoreGap; base += restoreGap / 100 {
		l.state.segments = append(l.state.segments, &segment{baseOffset: base})
	}
	l.endOffset.Store(3 * restoreGap)
	require.Zero(t, l.restoredBelow())
	l.endOffset.Add(restoreGap)
	require.EqualValues(t, 3*restoreGap, l.restoredBelow())
}

func TestRestoredBelowFollowsLoadAndTruncation(t *testing.T) {
	l, _ := openWithBatches(t, Config{}, 3, func() int { return 10 })
	_, err := l.Load(0, nil, 100)
	require.NoError(t, err)
	require.EqualValues(t, 100, l.restoredBelow())
	require.NoError(t, l.Truncate(3))
	require.EqualValues(t, 3, l.restoredBelow())
	require.NoError(t, l.Reset(1))
	require.Zero(t, l.restoredBelow())
}

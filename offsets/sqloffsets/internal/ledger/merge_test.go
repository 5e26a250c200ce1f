package ledger

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func rangesOf(t *testing.T, l *Ledger) map[samsa.StoredPartition][]Range {
	t.Helper()
	all, err := l.Ranges(t.Context())
	require.NoError(t, err)
	return all
}

func neverEmpty(Gap) bool { return false }

// merge joins the adjacent rows.
func merge(t *testing.T, l *Ledger) {
	t.Helper()
	require.NoError(t, l.Merge(t.Context(), rangesOf(t, l), neverEmpty))
}

func TestMergeJoinsRangesUnlessARecordMayLieBetween(t *testing.T) {
	for name, c := range map[string]struct {
		applied []Entry
		empty   bool
		gaps    []Gap
		want    []Range
	}{
		"adjacent, with unordered timestamps": {
			applied: []Entry{entryAt(0, 20), entryAt(1, 10), entryAt(2, 40), entryAt(3, 30)},
			want:    []Range{{orders, 0, 3, 10, 40}},
		},
		"gap with records": {
			applied: []Entry{entryAt(0, 10), entryAt(3, 20)},
			gaps:    []Gap{{orders, 1, 3}},
			want:    []Range{{orders, 0, 0, 10, 10}, {orders, 3, 3, 20, 20}},
		},
		"empty gap": {
			applied: []Entry{entryAt(0, 10), entryAt(3, 20)},
			empty:   true,
			gaps:    []Gap{{orders, 1, 3}},
			want:    []Range{{orders, 0, 3, 10, 20}},
		},
		"reused offset": {
			applied: []Entry{entryAt(3, 10), entryAt(3, 20)},
			empty:   true,
			want:    []Range{{orders, 3, 3, 10, 10}, {orders, 3, 3, 20, 20}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLedger(t)
			apply(t, l, c.applied...)
			var gaps []Gap
			require.NoError(t, l.Merge(t.Context(), rangesOf(t, l), func(gap Gap) bool {
				gaps = append(gaps, gap)
				return c.empty
			}))
			require.Equal(t, c.want, rangesOf(t, l)[orders])
			require.Equal(t, c.gaps, gaps)
		})
	}
}

func TestMergeSkipsRowsThatAnotherInstanceHasMerged(t *testing.T) {
	l := newLedger(t)
	apply(t, l, entryAt(0, 10), entryAt(1, 20))
	outdated := rangesOf(t, l)
	apply(t, l, entryAt(2, 30))
	merge(t, l)
	require.NoError(t, l.Merge(t.Context(), outdated, neverEmpty))
	require.Equal(t, []Range{{orders, 0, 2, 10, 30}}, rangesOf(t, l)[orders])
}

// Rows 1 and 3 of an outbox are applied. Row 2 counts as applied once they are joined.
func TestMergeJoinsSequencesOnlyAcrossAppliedOffsets(t *testing.T) {
	otherOutbox := outboxEntry(6, 3, 0)
	otherOutbox.sequence.outbox++
	otherTopic := outboxEntry(6, 3, 0)
	otherTopic.TopicID = "b"
	otherTopic.sequence.TopicID = "b"
	for name, c := range map[string]struct {
		later []Entry
		joins bool
	}{
		"adjacent":            {[]Entry{outboxEntry(6, 3, 0)}, true},
		"applied offset":      {[]Entry{entryAt(6, 2), outboxEntry(7, 3, 0)}, true},
		"unapplied offset":    {[]Entry{outboxEntry(7, 3, 0)}, false},
		"reused offset":       {[]Entry{outboxEntry(5, 3, 0)}, false},
		"lower offset":        {[]Entry{outboxEntry(4, 3, 0)}, false},
		"another outbox":      {[]Entry{otherOutbox}, false},
		"topic created again": {[]Entry{entryAt(6, 2), otherTopic}, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLedger(t)
			apply(t, l, outboxEntry(5, 1, 0))
			apply(t, l, c.later...)
			merge(t, l)
			require.Equal(t, c.joins, find(t, l, outboxEntry(20, 2, 1)).BySequence == 1)
		})
	}
}

func TestRunsHaveAtMostMaxMergedRows(t *testing.T) {
	all := runs(make([]int, maxMergedRows+2), func(_, _ int) bool { return true })
	require.Len(t, all, 2)
	require.Len(t, all[0], maxMergedRows)
	require.Len(t, all[1], 2)
}

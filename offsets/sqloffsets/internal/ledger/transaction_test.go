package ledger

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

func TestFinishRejectsARecordInAMergedRange(t *testing.T) {
	l := newLedger(t)
	apply(t, l, outboxEntry(0, 1, 0), outboxEntry(1, 2, 0))
	merge(t, l)
	for name, e := range map[string]Entry{"by offset": entryAt(0, 1), "by sequence": outboxEntry(9, 1, 1)} {
		tx := begin(t, l, e)
		require.ErrorContains(t, l.Finish(t.Context(), tx, e), "another instance has applied the record", name)
		require.NoError(t, tx.Rollback())
	}
}

func TestFinishReportsATransactionThatHasEnded(t *testing.T) {
	l := newLedger(t)
	e := entryAt(0, 1)
	tx := begin(t, l, e)
	require.NoError(t, tx.Rollback())
	require.ErrorIs(t, l.Finish(t.Context(), tx, e), errEndedEarly)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, l.Finish(ctx, tx, e), context.Canceled)
}

func TestClaimCountsAsAppliedOnlyAfterFinish(t *testing.T) {
	l := newLedger(t)
	l.Kind = sqlkind.MySQL // SQLite accepts the statements for claims
	e := entryAt(0, 1)
	tx := begin(t, l, e)
	require.NoError(t, tx.Commit())
	require.Zero(t, find(t, l, e))
	removed, err := l.RemoveClaim(t.Context(), e)
	require.NoError(t, err)
	require.True(t, removed)

	apply(t, l, e)
	require.Equal(t, Matches{ByOffset: 1}, find(t, l, e))
	removed, err = l.RemoveClaim(t.Context(), e)
	require.NoError(t, err)
	require.False(t, removed, "Finish has replaced the claim")
}

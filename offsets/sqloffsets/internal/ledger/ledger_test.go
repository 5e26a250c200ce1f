package ledger

import (
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
)

var orders = samsa.StoredPartition{Topic: "orders", TopicID: "a"}

// newLedger returns the ledger of group "billing" in a new SQLite database.
func newLedger(t *testing.T) *Ledger {
	t.Helper()
	l, err := Open(t.Context(), sqltest.SQLite(t).DB, "billing", "")
	require.NoError(t, err)
	return l
}

func recordAt(offset samsa.Offset, ms int64) *samsa.Record {
	return &samsa.Record{Topic: orders.Topic, Offset: offset, Time: time.UnixMilli(ms)}
}

func entryAt(offset samsa.Offset, ms int64) Entry {
	return EntryOf(recordAt(offset, ms), orders.TopicID)
}

// outboxEntry returns a publication of an outbox's row. Its timestamp is the number of the row.
func outboxEntry(offset samsa.Offset, row, round int64) Entry {
	from := origin.Origin{Source: 1, Sequence: origin.Sequence{Batch: 1, Row: row}, Round: round}
	rec := from.Add(*recordAt(offset, row))
	return EntryOf(&rec, orders.TopicID)
}

func begin(t *testing.T, l *Ledger, e Entry) *sql.Tx {
	t.Helper()
	tx, err := l.db.Begin()
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback() })
	require.NoError(t, l.Begin(t.Context(), tx, e))
	return tx
}

func apply(t *testing.T, l *Ledger, entries ...Entry) {
	t.Helper()
	for _, e := range entries {
		tx := begin(t, l, e)
		require.NoError(t, l.Finish(t.Context(), tx, e))
		require.NoError(t, tx.Commit())
	}
}

func find(t *testing.T, l *Ledger, e Entry) Matches {
	t.Helper()
	m, err := l.Find(t.Context(), l.db, e)
	require.NoError(t, err)
	return m
}

func TestOpenSharesTheLedgerOfTheFormerGroup(t *testing.T) {
	billing := newLedger(t)
	apply(t, billing, entryAt(0, 1))
	shares := func(group, former string) bool {
		l, err := Open(t.Context(), billing.db, group, former)
		require.NoError(t, err)
		return find(t, l, entryAt(0, 1)).ByOffset == 1
	}
	require.True(t, shares("invoices", "billing"))
	require.True(t, shares("invoices", ""), "the former name is needed only once")
	require.True(t, shares("bills", "invoices"), "a second rename")
	require.False(t, shares("audit", ""))
	require.False(t, shares("audit", "billing"), "an existing group keeps its ledger")
}

func TestFindMatchesByOffsetAndBySequence(t *testing.T) {
	l := newLedger(t)
	apply(t, l, outboxEntry(10, 1, 0), outboxEntry(11, 2, 0), outboxEntry(12, 3, 0))
	merge(t, l)
	for name, c := range map[string]struct {
		entry Entry
		want  Matches
	}{
		"delivered again":        {outboxEntry(12, 3, 0), Matches{ByOffset: 1, BySequence: 1}},
		"at its offset only":     {outboxEntry(12, 3, 0).AtOffsetOnly(), Matches{ByOffset: 1}},
		"before the range":       {entryAt(9, 2), Matches{}},
		"after the range":        {entryAt(13, 2), Matches{}},
		"reused offset":          {entryAt(11, 4), Matches{}},
		"topic created again":    {EntryOf(recordAt(11, 2), "b"), Matches{}},
		"published again":        {outboxEntry(20, 2, 1), Matches{BySequence: 1}},
		"published, not applied": {outboxEntry(20, 4, 1), Matches{}},
		"copied headers":         {outboxEntry(20, 2, 0), Matches{}},
		"as a repeat":            {outboxEntry(20, 2, 0).AsRepeat(), Matches{BySequence: 1}},
	} {
		require.Equal(t, c.want, find(t, l, c.entry), name)
	}
}

func TestTopicIDAtSelectsTheIDByTimestamp(t *testing.T) {
	l := newLedger(t)
	apply(t, l, EntryOf(recordAt(0, 10), "a"), EntryOf(recordAt(0, 20), "b"), EntryOf(recordAt(0, 30), "c"))
	for ms, want := range map[int64]string{9: "a", 19: "a", 20: "b", 31: "b"} {
		id, err := l.TopicIDAt(t.Context(), recordAt(0, ms), "c")
		require.NoError(t, err)
		require.Equal(t, want, id, "at %d ms", ms)
	}
}

func TestAuditedReturnsTheStoredOffsets(t *testing.T) {
	l := newLedger(t)
	want := map[string]samsa.Offset{"orders/0": 7}
	require.NoError(t, l.SetAudited(t.Context(), want))
	got, err := l.Audited(t.Context())
	require.NoError(t, err)
	require.Equal(t, want, got)
}

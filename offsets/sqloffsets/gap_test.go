package sqloffsets

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
)

// After a restore, the database is ahead of the backup, so its offset lies inside the gap.
func TestStoredOffsetInsideAGapSkipsNoNewRecord(t *testing.T) {
	client, db := startBrokerWithRecords(t, 2), sqltest.SQLite(t).DB
	require.NoError(t, New(db, "billing").CreateTable(t.Context()))
	consumeRecords(t, client, New(db, "billing"), 1)
	_, err := db.ExecContext(t.Context(), "UPDATE samsa_offsets SET next = 12")
	require.NoError(t, err)
	gaptest.Append(t, client, "rides")
	produceRecords(t, client, 2)

	for i := range samsa.Offset(2) {
		offsets, processed := New(db, "billing"), false
		rec := consumeRecords(t, client, offsets, 1)[0]
		require.Equal(t, 2+gaptest.Size+i, rec.Offset)
		require.NoError(t, offsets.Do(t.Context(), rec, func(*sql.Tx) error {
			processed = true
			return nil
		}))
		require.True(t, processed)
	}
}

package sqlconn

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
)

func noWrite(*sql.Tx) error { return nil }

func TestTxReleasesItsConnectionWhenItsContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := sqltest.SQLite(t).DB
		ctx, cancel := context.WithCancel(t.Context())
		tx, err := Begin(ctx, db, noWrite)
		require.NoError(t, err)
		require.NoError(t, tx.Commit())
		require.Equal(t, 1, db.Stats().InUse)
		cancel()
		synctest.Wait()
		require.Zero(t, db.Stats().InUse)
		tx.End(nil)
	})
}

func TestBeginRetriesOnlyUnusableConnections(t *testing.T) {
	for cause, want := range map[error]int{driver.ErrBadConn: 3, sqltest.ErrFault: 1} {
		db := sqltest.SQLite(t).DB
		calls := 0
		_, err := Begin(t.Context(), db, func(*sql.Tx) error {
			calls++
			return cause
		})
		require.ErrorIs(t, err, cause)
		require.Equal(t, want, calls)
		require.Zero(t, db.Stats().InUse)
	}
}

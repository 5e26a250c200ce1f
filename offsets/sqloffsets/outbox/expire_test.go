package outbox

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
)

func TestExpiredPrefixEndsAtTheFirstRowToKeep(t *testing.T) {
	const keep = 100 * time.Millisecond
	now := time.UnixMilli(1000)
	at := func(ms int64) row { return row{topic: "orders", addedMs: ms} }
	for name, c := range map[string]struct {
		rows    []row
		expired int
	}{
		"exactly as old as the limit": {[]row{at(899), at(900), at(901)}, 2},
		"from the future":             {[]row{at(1100), at(1099)}, 1},
		"after a recent row":          {[]row{at(1000), at(0)}, 0},
		"after a recent tombstone":    {[]row{{addedMs: 1000}, at(0)}, 2},
	} {
		require.Len(t, expiredPrefix(c.rows, now, keep), c.expired, name)
	}
}

func TestExpirePausesOnlyAfterAPartialBatch(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		r := f.manualRelay()
		r.confirmed = time.Now()
		insertExpired := func(rows int) {
			const count = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?) "
			_, err := f.db.ExecContext(f.ctx, count+insertInto+" SELECT ?, -i, 0, 'orders', 0, 0, '' FROM n", rows, r.label(1))
			require.NoError(f, err)
		}
		rowsAfterExpiry := func() int {
			require.NoError(f, r.expire(f.ctx))
			return f.rowsInTable()
		}
		const tombstone = 1
		insertExpired(maxExpiredRows + 2)
		require.Equal(f, tombstone+2, rowsAfterExpiry())
		require.Equal(f, tombstone, rowsAfterExpiry())

		insertExpired(1)
		time.Sleep(expiryInterval - 1)
		r.confirmed = time.Now()
		require.Equal(f, tombstone+1, rowsAfterExpiry())
		time.Sleep(1)
		require.Equal(f, tombstone, rowsAfterExpiry())
	})
}

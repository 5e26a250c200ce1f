//go:build unix

package sqloffsets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
)

func TestCompetingConsumersProcessExactlyOnceOnPostgres(t *testing.T) {
	for _, level := range []string{"read committed", "serializable"} {
		t.Run(level, func(t *testing.T) {
			db := sqltest.Postgres(t).DB
			_, err := db.ExecContext(t.Context(), "ALTER DATABASE postgres SET default_transaction_isolation = '"+level+"'")
			require.NoError(t, err)
			db.SetMaxIdleConns(0) // close idle connections, which keep the old isolation level
			db.SetMaxIdleConns(3)
			testCompetingConsumers(t, db, "bigserial PRIMARY KEY")
		})
	}
}

package sqlitecheck

import (
	"database/sql"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"
)

func TestCheckerNamesOnlyMissingSettings(t *testing.T) {
	const timeout, immediate = "_pragma=busy_timeout(10000)", "_txlock=immediate"
	for _, c := range []struct {
		settings    string
		connections int
		want        string
	}{
		{"", 0, immediate + " and " + timeout},
		{timeout, 0, immediate},
		{immediate, 0, timeout},
		{timeout + "&" + immediate, 0, ""},
		{timeout + "&_txlock=exclusive", 0, ""},
		{"", 1, ""},
	} {
		for _, journal := range []string{"wal", "delete"} {
			db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "db")+"?_pragma=synchronous(off)&_pragma=journal_mode("+journal+")&"+c.settings)
			require.NoError(t, err)
			db.SetMaxOpenConns(c.connections)
			var log strings.Builder
			var checker Checker
			for range 2 {
				checker.Check(t.Context(), db, slog.New(slog.NewTextHandler(&log, nil)))
			}
			if c.want == "" {
				require.Empty(t, log.String(), c.settings)
			} else {
				require.Equal(t, 1, strings.Count(log.String(), "add "+c.want+" to"), "%s: %s", c.settings, &log)
			}
			_, err = db.ExecContext(t.Context(), "CREATE TABLE t (n integer)")
			require.NoError(t, err, "the connection is writable again")
			require.NoError(t, db.Close())
		}
	}
}

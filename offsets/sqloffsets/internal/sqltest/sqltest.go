// Package sqltest provides databases that last as long as a test.
package sqltest

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite" // registers the driver
)

// A Database is an open database, and the arguments with which another process can open it.
type Database struct {
	*sql.DB
	DriverName, Source string
}

func open(t testing.TB, driver, source string) Database {
	t.Helper()
	db, err := sql.Open(driver, source)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return Database{db, driver, source}
}

// SQLite creates a database in a temporary directory.
func SQLite(t testing.TB) Database {
	t.Helper()
	return open(t, "sqlite", "file:"+filepath.Join(t.TempDir(), "test.db")+"?_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)&_pragma=synchronous(off)")
}

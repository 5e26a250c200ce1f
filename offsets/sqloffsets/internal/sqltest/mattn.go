//go:build unix && cgo && libsqlite3

package sqltest

import (
	"path/filepath"
	"testing"

	// The tag also makes this driver link the system's library, instead of compiling SQLite.
	_ "github.com/mattn/go-sqlite3"
)

var cgoDrivers = []Driver{{"SQLite", "mattn", sqliteWithMattn}}

func sqliteWithMattn(t testing.TB) Database {
	t.Helper()
	const settings = "?_txlock=immediate&_busy_timeout=10000&_journal_mode=wal&_synchronous=off"
	return open(t, "sqlite3", "file:"+filepath.Join(t.TempDir(), "test.db")+settings)
}

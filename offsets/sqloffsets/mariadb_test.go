//go:build unix

package sqloffsets

import (
	"cmp"
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// startMariaDB starts a server that listens only on a Unix socket in a temporary directory.
func startMariaDB(t *testing.T) *sql.DB {
	t.Helper()
	daemon := cmp.Or(findProgram("mariadbd"), findProgram("/usr/sbin/mariadbd"))
	if daemon == "" {
		t.Skip("MariaDB is not installed")
	}
	dir, err := os.MkdirTemp("", "maria") //nolint:usetesting // the path of t.TempDir is too long for a Unix socket
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	runCommand(t, dir, "mkdir", "samsa") // in MariaDB, creating a directory creates a database
	socket := filepath.Join(dir, "socket")
	server := serverCommand(t, dir, daemon, "--no-defaults", "--datadir="+dir, "--tmpdir="+dir, "--socket="+socket, "--skip-networking",
		"--skip-grant-tables", "--character-set-server=utf8mb4", "--innodb-flush-log-at-trx-commit=0", "--innodb-log-file-size=8M")
	require.NoError(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	db, err := sql.Open("mysql", "root@unix("+socket+")/samsa")
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for db.PingContext(ctx) != nil {
		require.NoError(t, ctx.Err(), "the server does not respond")
		time.Sleep(20 * time.Millisecond)
	}
	return db
}

func TestCompetingConsumersProcessExactlyOnceOnMariaDB(t *testing.T) {
	testCompetingConsumers(t, startMariaDB(t), "bigint PRIMARY KEY AUTO_INCREMENT")
}

func TestGroupNamesAreComparedExactlyOnMariaDB(t *testing.T) {
	ctx, db := t.Context(), startMariaDB(t)
	execute := func(statement string) {
		_, err := db.ExecContext(ctx, statement)
		require.NoError(t, err)
	}
	begin := func(group string, first int) int {
		offsets := New(db, group)
		require.NoError(t, offsets.CreateTable(ctx))
		at, err := offsets.Begin(ctx, group, samsa.Record{Topic: "rides"}.StoredPartition(), samsa.Offset(first))
		require.NoError(t, err)
		return int(at)
	}
	for i, group := range []string{"billing", "Billing", "bílling", "billing ", strings.Repeat("x", 249)} {
		require.Equal(t, i, begin(group, i), "%q has its own row", group)
	}

	execute("DROP TABLE samsa_offsets")
	execute(`CREATE TABLE samsa_offsets (grp varchar(249) NOT NULL, topic varchar(249) NOT NULL, topic_id char(32) NOT NULL,
		part integer NOT NULL, next bigint NOT NULL, PRIMARY KEY (grp, topic_id, part))`) // the schema of earlier releases
	execute("INSERT INTO samsa_offsets VALUES ('billing', 'rides', REPEAT('0', 32), 0, 7)")
	require.Equal(t, 7, begin("billing", 0))
	require.Equal(t, 7, begin("Billing", 0), "a group that has used this row keeps it")

	execute("ALTER TABLE samsa_offsets MODIFY grp varbinary(249) NOT NULL") // the migration in docs/services.md
	require.Equal(t, 7, begin("billing", 0))
	require.Equal(t, 0, begin("Billing", 0))
}

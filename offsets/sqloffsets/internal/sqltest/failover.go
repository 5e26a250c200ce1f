//go:build unix

package sqltest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// A Failover is two servers that have had the same data. Former is read-only, and no longer replicates.
type Failover struct {
	Former, Promoted Database

	Admin Database // Promoted, with all privileges
}

// PostgresFailover calls prepare with a primary. It then promotes a standby, and restarts the former
// primary in recovery.
func PostgresFailover(t testing.TB, driver string, prepare func(Database)) Failover {
	t.Helper()
	formerDir := initPostgres(t)
	primary, stopPrimary := startPostgres(t, driver, formerDir)
	prepare(primary)

	standbyDir := serverDir(t)
	runCommand(t, standbyDir, findProgram("pg_basebackup"), "--host="+formerDir, "--username=samsa", "--pgdata=data",
		"--write-recovery-conf", "--checkpoint=fast", "--no-sync")
	standby, _ := startPostgres(t, driver, standbyDir)

	stopPrimary()
	var promoted bool
	require.NoError(t, standby.QueryRowContext(t.Context(), "SELECT pg_promote(true, 600)").Scan(&promoted))
	require.True(t, promoted)
	runCommand(t, formerDir, "touch", "data/standby.signal")
	former, _ := startPostgres(t, driver, formerDir)
	return Failover{Former: former, Promoted: standby, Admin: standby}
}

// MariaDBFailover calls prepare with a primary. It then starts a copy of that, and switches on
// read_only in the former primary.
func MariaDBFailover(t testing.TB, prepare func(Database)) Failover {
	t.Helper()
	formerDir := serverDir(t)
	createMariaDBUsers(t, formerDir)
	stopPrimary := startServer(t, mariaDBCommand(t, formerDir), syscall.SIGTERM)
	primary := connectToMariaDB(t, formerDir, "app")
	prepare(primary)
	require.NoError(t, primary.Close())
	stopPrimary()

	promotedDir := serverDir(t)
	runCommand(t, promotedDir, "cp", "-R", formerDir+"/.", ".")
	startServer(t, mariaDBCommand(t, promotedDir), os.Kill)
	startServer(t, mariaDBCommand(t, formerDir), os.Kill)
	_, err := connectToMariaDB(t, formerDir, "admin").ExecContext(t.Context(), "SET GLOBAL read_only = ON")
	require.NoError(t, err)
	return Failover{
		Former:   connectToMariaDB(t, formerDir, "app"),
		Promoted: connectToMariaDB(t, promotedDir, "app"),
		Admin:    connectToMariaDB(t, promotedDir, "admin"),
	}
}

// createMariaDBUsers creates the users admin and app. Without grant tables, every user would be exempt
// from read_only. Debian's minimal package has their script, but cannot run mariadb-install-db.
func createMariaDBUsers(t testing.TB, dir string) {
	t.Helper()
	bootstrap := mariaDBCommand(t, dir, "--bootstrap")
	scripts, err := filepath.Glob(filepath.Join(bootstrap.Path, "../../share/m*/m*_system_tables.sql"))
	require.NoError(t, err)
	require.NotEmpty(t, scripts, "MariaDB's script for the system tables is not installed")
	systemTables, err := os.ReadFile(scripts[0])
	require.NoError(t, err)
	bootstrap.Stdin = strings.NewReader("CREATE DATABASE mysql;\nUSE mysql;\n" + string(systemTables) + `
		FLUSH PRIVILEGES;
		CREATE DATABASE samsa;
		CREATE USER admin@localhost, app@localhost;
		GRANT ALL ON *.* TO admin@localhost;
		GRANT ALL ON samsa.* TO app@localhost;
	`)
	out, err := bootstrap.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// An Endpoint is a pool whose new connections reach the former primary until [Endpoint.Move], as
// with a name in the DNS.
type Endpoint struct {
	*sql.DB

	failover Failover
	options  string
	moved    atomic.Bool
}

// Endpoint opens a pool. The options are appended to the source of each connection.
func (f Failover) Endpoint(t testing.TB, options string) *Endpoint {
	e := &Endpoint{failover: f, options: options}
	e.DB = sql.OpenDB(endpointConnector{e})
	t.Cleanup(func() { _ = e.Close() })
	return e
}

// Move directs new connections to the promoted server. Existing ones stay open.
func (e *Endpoint) Move() { e.moved.Store(true) }

// MoveBack undoes [Endpoint.Move].
func (e *Endpoint) MoveBack() { e.moved.Store(false) }

// Fill leaves n idle connections in the pool.
func (e *Endpoint) Fill(t testing.TB, n int) {
	t.Helper()
	e.SetMaxIdleConns(n)
	for range n {
		conn, err := e.Conn(t.Context())
		require.NoError(t, err)
		defer func() { _ = conn.Close() }()
	}
}

type endpointConnector struct{ *Endpoint }

func (c endpointConnector) Driver() driver.Driver { return c.failover.Former.Driver() }

func (c endpointConnector) Connect(context.Context) (driver.Conn, error) {
	target := c.failover.Former
	if c.moved.Load() {
		target = c.failover.Promoted
	}
	return c.Driver().Open(target.Source + c.options)
}

//go:build unix

package sqltest

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql" // registers the driver
	"github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq" // registers the driver
	"github.com/stretchr/testify/require"
)

// findProgram returns the path of a program, or "" if it is not installed. It also searches the
// directories outside PATH where Debian installs PostgreSQL.
func findProgram(name string) string {
	if at, err := exec.LookPath(name); err == nil {
		return at
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name)
	if len(found) == 0 {
		return ""
	}
	return found[len(found)-1]
}

// A Driver is a way to reach a kind of database.
type Driver struct {
	Database string
	Name     string
	Start    func(testing.TB) Database
}

func (d Driver) String() string { return d.Database + " with " + d.Name }

// Drivers returns the two most used drivers of each database, but MariaDB has only one in common use.
// pgx has two ways to connect, whose errors differ. The build tag libsqlite3 adds the second one of SQLite.
func Drivers() []Driver {
	return append([]Driver{
		{"SQLite", "modernc", SQLite},
		{"PostgreSQL", "pgx", Postgres},
		{"PostgreSQL", PgxConnect2, postgresWithConnect2},
		{"PostgreSQL", "pq", postgresWithPQ},
		{"MariaDB", "mysql", MariaDB},
	}, cgoDrivers...)
}

// Postgres starts a server that listens only on a Unix socket in a temporary directory.
func Postgres(t testing.TB) Database {
	t.Helper()
	db, _ := startPostgres(t, "pgx", initPostgres(t))
	return db
}

// PgxConnect2 is the name of a driver whose connections are those of [stdlib.OpenDB2].
const PgxConnect2 = "pgx-connect2"

type connect2Driver struct{}

func (connect2Driver) OpenConnector(source string) (driver.Connector, error) {
	return connect2Connector{stdlib.GetConnector2(source, stdlib.Options2{})}, nil
}

func (connect2Driver) Open(source string) (driver.Conn, error) {
	return stdlib.GetConnector2(source, stdlib.Options2{}).Connect(context.Background())
}

// A connect2Connector names this driver instead of pgx's own, through which an [Endpoint] would connect the other way.
type connect2Connector struct{ driver.Connector }

func (connect2Connector) Driver() driver.Driver { return connect2Driver{} }

// RegisterConnect2 makes [PgxConnect2] available in a process that has not started the server itself.
var RegisterConnect2 = sync.OnceFunc(func() { sql.Register(PgxConnect2, connect2Driver{}) })

func postgresWithConnect2(t testing.TB) Database {
	t.Helper()
	db, _ := startPostgres(t, PgxConnect2, initPostgres(t))
	return db
}

func postgresWithPQ(t testing.TB) Database {
	t.Helper()
	db, _ := startPostgres(t, "postgres", initPostgres(t))
	return db
}

// initPostgres returns a directory whose subdirectory "data" has a new database.
func initPostgres(t testing.TB) (dir string) {
	t.Helper()
	RegisterConnect2()
	if findProgram("initdb") == "" {
		if os.Getenv("CI") != "" {
			t.Fatal("PostgreSQL is not installed")
		}
		t.Skip("PostgreSQL is not installed")
	}
	dir = serverDir(t)
	runCommand(t, dir, findProgram("initdb"), "--auth=trust", "--username=samsa", "--no-sync", "data")
	return dir
}

func startPostgres(t testing.TB, driverName, dir string) (db Database, stop func()) {
	t.Helper()
	server := serverCommand(t, dir, findProgram("postgres"), "-D", "data", "-k", dir, "-h", "", "-F")
	stop = startServer(t, server, syscall.SIGINT)
	return connect(t, driverName, "host="+dir+" user=samsa dbname=postgres sslmode=disable"), stop
}

func serverDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "sql") //nolint:usetesting // the path of t.TempDir is too long for a Unix socket
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// startServer runs a server until stop is called, or the test ends.
func startServer(t testing.TB, server *exec.Cmd, stopSignal os.Signal) (stop func()) {
	t.Helper()
	require.NoError(t, server.Start())
	stop = sync.OnceFunc(func() {
		_ = server.Process.Signal(stopSignal)
		_ = server.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// connect opens a database, and waits until its server responds.
func connect(t testing.TB, driverName, source string) Database {
	t.Helper()
	db := open(t, driverName, source)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for db.PingContext(ctx) != nil {
		require.NoError(t, ctx.Err(), "the server does not respond")
		time.Sleep(20 * time.Millisecond) // the server does not signal when it is ready
	}
	return db
}

func runCommand(t testing.TB, dir, name string, args ...string) {
	t.Helper()
	out, err := serverCommand(t, dir, name, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// serverCommand returns a command that runs in dir. If the test runs as root, the command runs as
// nobody, because PostgreSQL refuses to start as root.
func serverCommand(t testing.TB, dir, name string, args ...string) *exec.Cmd {
	t.Helper()
	c := exec.Command(name, args...)
	c.Dir = dir
	if os.Getuid() != 0 {
		return c
	}
	nobody, err := user.Lookup("nobody")
	require.NoError(t, err)
	uid, err := strconv.ParseUint(nobody.Uid, 10, 32)
	require.NoError(t, err)
	gid, err := strconv.ParseUint(nobody.Gid, 10, 32)
	require.NoError(t, err)
	require.NoError(t, os.Chown(dir, int(uid), int(gid)))
	c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	return c
}

// MariaDB starts a server that listens only on a Unix socket in a temporary directory.
func MariaDB(t testing.TB) Database {
	t.Helper()
	dir := serverDir(t)
	runCommand(t, dir, "mkdir", "samsa") // in MariaDB, creating a directory creates a database
	startServer(t, mariaDBCommand(t, dir, "--skip-grant-tables"), os.Kill)
	return connectToMariaDB(t, dir, "root")
}

func mariaDBCommand(t testing.TB, dir string, options ...string) *exec.Cmd {
	t.Helper()
	daemon := cmp.Or(findProgram("mariadbd"), findProgram("/usr/sbin/mariadbd"))
	if daemon == "" {
		t.Skip("MariaDB is not installed")
	}
	common := []string{
		"--no-defaults", "--datadir=" + dir, "--tmpdir=" + dir, "--socket=" + filepath.Join(dir, "socket"), "--skip-networking",
		"--character-set-server=utf8mb4", "--innodb-flush-log-at-trx-commit=0", "--innodb-log-file-size=8M",
	}
	return serverCommand(t, dir, daemon, append(common, options...)...)
}

func connectToMariaDB(t testing.TB, dir, userName string) Database {
	t.Helper()
	return connect(t, "mysql", userName+"@unix("+filepath.Join(dir, "socket")+")/samsa")
}

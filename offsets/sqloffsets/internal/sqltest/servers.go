//go:build unix

package sqltest

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql" // registers the driver
	_ "github.com/jackc/pgx/v5/stdlib" // registers the driver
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

// Postgres starts a server that listens only on a Unix socket in a temporary directory.
func Postgres(t testing.TB) Database {
	t.Helper()
	if findProgram("initdb") == "" {
		if os.Getenv("CI") != "" {
			t.Fatal("PostgreSQL is not installed")
		}
		t.Skip("PostgreSQL is not installed")
	}
	dir, err := os.MkdirTemp("", "pg") //nolint:usetesting // the path of t.TempDir is too long for a Unix socket
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	data := filepath.Join(dir, "data")
	runCommand(t, dir, findProgram("initdb"), "--auth=trust", "--username=samsa", "--no-sync", data)
	server := serverCommand(t, dir, findProgram("postgres"), "-D", data, "-k", dir, "-h", "", "-F")
	require.NoError(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Signal(syscall.SIGINT)
		_ = server.Wait()
	})
	db := open(t, "pgx", "host="+dir+" user=samsa dbname=postgres")
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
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
	db := open(t, "mysql", "root@unix("+socket+")/samsa")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for db.PingContext(ctx) != nil {
		require.NoError(t, ctx.Err(), "the server does not respond")
		time.Sleep(20 * time.Millisecond)
	}
	return db
}

//go:build unix

package sqloffsets

import (
	"context"
	"database/sql"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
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

// startPostgres starts a server that listens only on a Unix socket in a temporary directory.
func startPostgres(t *testing.T) *sql.DB {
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
	db, err := sql.Open("pgx", "host="+dir+" user=samsa dbname=postgres")
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for db.PingContext(ctx) != nil {
		require.NoError(t, ctx.Err(), "the server does not respond")
		time.Sleep(20 * time.Millisecond) // the server does not signal when it is ready
	}
	return db
}

func runCommand(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	out, err := serverCommand(t, dir, name, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// serverCommand returns a command that runs in dir. If the test runs as root, the command runs as
// nobody, because PostgreSQL refuses to start as root.
func serverCommand(t *testing.T, dir, name string, args ...string) *exec.Cmd {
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

func TestCompetingConsumersProcessExactlyOnceOnPostgres(t *testing.T) {
	for _, level := range []string{"read committed", "serializable"} {
		t.Run(level, func(t *testing.T) {
			db := startPostgres(t)
			_, err := db.ExecContext(t.Context(), "ALTER DATABASE postgres SET default_transaction_isolation = '"+level+"'")
			require.NoError(t, err)
			db.SetMaxIdleConns(0) // close idle connections, which keep the old isolation level
			db.SetMaxIdleConns(3)
			testCompetingConsumers(t, db, "bigserial PRIMARY KEY")
		})
	}
}

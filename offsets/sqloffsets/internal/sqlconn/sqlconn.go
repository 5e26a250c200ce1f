// Package sqlconn runs statements that need the primary, and evicts read-only connections from the
// pool.
//
// After a failover, a pool may have connections to the former primary. They still respond, so
// database/sql would reuse them indefinitely, although a new connection reaches the new primary.
package sqlconn

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

var errReadOnly = errors.New("the database is read-only")

// IsWithoutPrimary reports whether an operation has failed for lack of a writable server. Unlike
// [sqlkind.IsReadOnly], it does not match an error that the application's own statement may have
// caused.
func IsWithoutPrimary(err error) bool {
	return errors.Is(err, errReadOnly) || sqlkind.IsRejectedAsReadOnly(err)
}

// Use calls fn with a connection. If that is read-only or broken, Use evicts it, and calls fn again
// with another one. So fn must be safe to repeat after any statement that fails.
func Use(ctx context.Context, db *sql.DB, fn func(*sql.Conn) error) error {
	return retry(db, func() (err error) {
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		defer func() { release(conn, err) }()
		return fn(conn)
	})
}

// Exec is [sql.DB.ExecContext] with the retries of [Use].
func Exec(ctx context.Context, db *sql.DB, statement string, args ...any) (result sql.Result, err error) {
	err = Use(ctx, db, func(conn *sql.Conn) error {
		result, err = conn.ExecContext(ctx, statement, args...)
		return err
	})
	return result, err
}

// DiagnoseQuery takes the error of a query that has used the pool directly, because any server can
// normally serve it. If a standby has refused it, DiagnoseQuery evicts such connections, and the
// result matches [IsWithoutPrimary]. Otherwise it is cause.
func DiagnoseQuery(ctx context.Context, db *sql.DB, cause error) error {
	if !sqlkind.IsSerializableOnStandby(cause) || IsWithoutPrimary(cause) {
		return cause
	}
	_, _ = Exec(ctx, db, "SELECT 1")
	return explain(cause)
}

// retry repeats try while its connection is unusable: once for each idle connection, and once for a
// new one.
func retry(db *sql.DB, try func() error) error {
	err := try()
	if !isUnusable(err) {
		return err
	}
	for range db.Stats().Idle + 1 {
		err = try()
		if !isUnusable(err) {
			return err
		}
	}
	return explain(err)
}

// isUnusable reports whether a statement has had no effect, and may succeed on another connection.
func isUnusable(err error) bool {
	return sqlkind.IsReadOnly(err) || errors.Is(err, driver.ErrBadConn)
}

// explain wraps the error of an unusable connection for [IsWithoutPrimary].
func explain(err error) error {
	if errors.Is(err, driver.ErrBadConn) { // the MySQL driver's rejectReadOnly hides the server's error
		return fmt.Errorf("%w, or closes each new connection: %w", errReadOnly, err)
	}
	return fmt.Errorf("%w; if a failover does not end that, connect to the primary: %w", errReadOnly, err)
}

// release returns conn to the pool, or closes it if cause shows that it is read-only.
func release(conn *sql.Conn, cause error) {
	if sqlkind.IsReadOnly(cause) {
		_ = conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	_ = conn.Close()
}

package outbox

import (
	"context"
	"database/sql"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
)

// A server says which of the database's servers may respond to a query.
type server int

const (
	// primary is for the relay. A former primary lacks the new rows, and still has rows in its queue
	// that the relay would publish again.
	primary server = iota
	anyServer
)

// An operation runs statements on one connection. It may be repeated, as in [sqlconn.Use].
type operation func(context.Context, *sql.Conn, *dialect) error

func (o *Outbox) withConnection(ctx context.Context, op operation) error {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	d, err := o.detectDialect(ctx, o.db)
	if err != nil {
		return err
	}
	return sqlconn.Use(ctx, o.db, func(conn *sql.Conn) error { return op(ctx, conn, d) })
}

// withPrimary runs an operation that fails on a read-only connection, and records its result for
// the health checks.
func (o *Outbox) withPrimary(ctx context.Context, op operation) error {
	err := o.withConnection(ctx, op)
	if sqlconn.IsWithoutPrimary(err) {
		o.readOnly.Store(&err)
	} else {
		o.readOnly.Store(nil)
	}
	return err
}

// read runs an operation that only queries.
func (o *Outbox) read(ctx context.Context, from server, op operation) error {
	if from == anyServer {
		return o.withConnection(ctx, op)
	}
	return o.withPrimary(ctx, func(ctx context.Context, conn *sql.Conn, d *dialect) error {
		if d.primaryCheck != "" {
			if _, err := conn.ExecContext(ctx, d.primaryCheck); err != nil {
				return err
			}
		}
		return op(ctx, conn, d)
	})
}

// exec runs a statement, and returns the number of rows that it has changed.
func (o *Outbox) exec(ctx context.Context, statement string, args ...any) (changed int64, err error) {
	err = o.withPrimary(ctx, func(ctx context.Context, conn *sql.Conn, d *dialect) error {
		result, err := conn.ExecContext(ctx, d.rewrite(statement), args...)
		if err != nil {
			return err
		}
		changed, err = result.RowsAffected()
		return err
	})
	return changed, err
}

func (o *Outbox) queryRow(ctx context.Context, from server, query string, args []any, into ...any) error {
	return o.read(ctx, from, func(ctx context.Context, conn *sql.Conn, d *dialect) error {
		return conn.QueryRowContext(ctx, d.rewrite(query), args...).Scan(into...)
	})
}

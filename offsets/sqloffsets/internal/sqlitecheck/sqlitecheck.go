// Package sqlitecheck keeps Samsa's background writes to SQLite from making the application's
// transactions fail. It checks the settings, and paces the writes.
//
// A deferred transaction that has read cannot write once another connection has written. It fails at
// once, whatever the busy timeout. An immediate transaction takes the write lock first, and waits for it.
package sqlitecheck

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"log/slog"
	"strings"
	"sync/atomic"
)

// A Checker warns once about the settings of a database. The zero value is ready for concurrent use.
type Checker struct{ done atomic.Bool }

// Check logs a warning if db is a SQLite database that lacks a setting for concurrent writers. If the
// database is unavailable, the next call tries again.
func (c *Checker) Check(ctx context.Context, db *sql.DB, logger *slog.Logger) {
	if c.done.Swap(true) {
		return
	}
	missing, err := missingSettings(ctx, db)
	c.done.Store(err == nil)
	if len(missing) > 0 {
		logger.Warn("SQLite is not set up for concurrent writers; transactions may fail because the database is locked",
			"remedy", "add "+strings.Join(missing, " and ")+" to the connection string")
	}
}

func missingSettings(ctx context.Context, db *sql.DB) (missing []string, err error) {
	if db.Stats().MaxOpenConnections == 1 { // the pool serializes the writers
		return nil, nil
	}
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	// Only SQLite lacks this function, so a server gets no statement that it would log as an error.
	if conn.QueryRowContext(ctx, "SELECT version()").Scan(new(string)) == nil {
		return nil, nil
	}
	var busyTimeout int
	if err := conn.QueryRowContext(ctx, "PRAGMA busy_timeout").Scan(&busyTimeout); err != nil {
		return nil, err
	}
	deferred, err := beginsDeferred(ctx, conn)
	if err != nil {
		return nil, err
	}
	if deferred {
		missing = append(missing, "_txlock=immediate")
	}
	if busyTimeout == 0 {
		missing = append(missing, "_pragma=busy_timeout(10000)")
	}
	return missing, nil
}

// beginsDeferred reports whether the driver begins transactions without the write lock. Only those can
// begin while query_only is on, so the probe neither takes a lock nor waits for one.
func beginsDeferred(ctx context.Context, conn *sql.Conn) (bool, error) {
	ctx = context.WithoutCancel(ctx) // the setting must be reset
	var readOnly bool
	if err := conn.QueryRowContext(ctx, "PRAGMA query_only").Scan(&readOnly); err != nil || readOnly {
		return false, err
	}
	defer func() {
		if _, err := conn.ExecContext(ctx, "PRAGMA query_only = off"); err != nil {
			_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // removes it from the pool
		}
	}()
	if _, err := conn.ExecContext(ctx, "PRAGMA query_only = on"); err != nil {
		return false, err
	}
	tx, _ := conn.BeginTx(ctx, nil)
	if tx == nil {
		return false, nil
	}
	return true, tx.Rollback()
}

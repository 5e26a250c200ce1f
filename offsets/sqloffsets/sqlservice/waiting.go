package sqlservice

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
	"github.com/samsalog/samsa/service/handle"
)

const (
	minQueueTimeout    = time.Second
	maxConflictDelay   = 100 * time.Millisecond
	maxConnectionDelay = time.Second
)

var (
	errNoTurn       = errors.New("other calls are writing to SQLite")
	errQueueTimeout = errors.New("sqlservice: timed out waiting for a transaction; " +
		"check that the database responds, and that its pool has free connections")
)

// A txFunc runs the application's statements for one record.
type txFunc func(context.Context, *sql.Tx) error

// excludeQueueTime calls handleRecord, and restarts the timeout of ctx when that calls fn. So the
// wait for a turn, a connection or a lock takes no time from fn.
//
// An expired ctx can no longer signal a stop or a rebalance. To keep most calls within it, the
// wait may take half of the timeout, and the record is then postponed.
func excludeQueueTime(ctx context.Context, fn txFunc, handleRecord func(context.Context, txFunc) error) error {
	deadline, ok := ctx.Deadline()
	if !ok {
		return handleRecord(ctx, fn)
	}
	timeout := time.Until(deadline)
	txCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() {
		if ctx.Err() == context.Canceled {
			cancel(context.Cause(ctx))
		}
	})()
	queued := time.AfterFunc(max(timeout/2, minQueueTimeout), func() { cancel(errQueueTimeout) })
	defer queued.Stop()

	err := handleRecord(txCtx, func(ctx context.Context, tx *sql.Tx) error {
		if !queued.Stop() {
			cancel(errQueueTimeout) // the timer may not have done so yet
			return errQueueTimeout
		}
		ctx, release := context.WithTimeout(ctx, timeout)
		context.AfterFunc(ctx, func() { // the timeout also covers the commit
			release()
			cancel(nil)
		})
		return fn(ctx, tx)
	})
	if err != nil && !errors.Is(err, errNoTurn) && context.Cause(txCtx) == errQueueTimeout {
		return errQueueTimeout
	}
	return err
}

// postponeIfTransient keeps a failover, or the competition for the database, from using up a record's
// attempts.
func postponeIfTransient(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, errNoTurn):
		return handle.Later(0, nil) // routine with a backlog
	case errors.Is(err, errQueueTimeout):
		return handle.Later(0, err)
	case sqlkind.IsOutOfConnections(err):
		sleep.For(ctx, rand.N(maxConnectionDelay)) // a free worker would connect again at once
		return handle.Later(0, fmt.Errorf("the database has no free connection; limit each "+
			"instance's pool with db.SetMaxOpenConns, lower Workers, or raise max_connections: %w", err))
	case sqlconn.IsWithoutPrimary(err):
		sleep.For(ctx, rand.N(maxConnectionDelay))
		return handle.Later(0, err)
	case isConflict(err):
		return handle.Later(time.Millisecond+rand.N(maxConflictDelay), err)
	}
	return err
}

func isConflict(err error) bool { return sqlkind.IsConflict(err) }

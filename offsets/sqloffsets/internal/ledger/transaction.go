package ledger

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// On MySQL, a transaction begins with a claim, and replaces that with the record's rows at its end.
// Statements such as CREATE TABLE commit implicitly there, and a claim that is committed too early
// does not count as applied.
//
// A claim is a row of samsa_applied whose ledger has claimPrefix. That sorts before all names, so
// the range locks of a merge never wait for a running call. The statements have no placeholders,
// which would cost another round trip each.
const (
	claimPrefix = "!"

	insertClaimSQL = `INSERT INTO samsa_applied
		(ledger, topic, part, topic_id, first_offset, last_offset, min_time_ms, max_time_ms)
		VALUES (x'%x', x'%x', %d, '%s', %[5]d, %[5]d, %[6]d, %[6]d)`
	deleteClaimSQL = `DELETE FROM samsa_applied WHERE ledger = x'%x' AND topic = x'%x'
		AND part = %d AND topic_id = '%s' AND last_offset = %d AND max_time_ms = %d`
)

var errEndedEarly = errors.New("the transaction has ended early; " +
	"return the errors of its statements, and do not call Commit or Rollback")

// An executor is a *sql.Conn or a *sql.Tx.
type executor interface {
	ExecContext(ctx context.Context, statement string, args ...any) (sql.Result, error)
}

// Begin precedes the application's statements for a record. It waits for any other transaction
// that has begun with the record. It reads nothing, which would fix MySQL's snapshot before the
// application has taken its locks.
func (l *Ledger) Begin(ctx context.Context, tx *sql.Tx, e Entry) error {
	if l.Kind != sqlkind.MySQL {
		return l.insert(ctx, tx, e)
	}
	_, err := l.changeClaim(ctx, tx, insertClaimSQL, e)
	return err
}

// Finish follows the application's statements. If it succeeds, tx adds the record to the ledger,
// and no other transaction has done so.
func (l *Ledger) Finish(ctx context.Context, tx *sql.Tx, e Entry) error {
	err := l.replaceClaim(ctx, tx, e)
	if err == nil {
		err = l.verify(ctx, tx, e)
	}
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() == nil {
		return errEndedEarly
	}
	return err
}

// RemoveClaim deletes the claim of a transaction that has committed between Begin and Finish, and
// reports whether there was one.
func (l *Ledger) RemoveClaim(ctx context.Context, e Entry) (removed bool, err error) {
	if l.Kind != sqlkind.MySQL {
		return false, nil
	}
	err = sqlconn.Use(ctx, l.db, func(conn *sql.Conn) error {
		removed, err = l.changeClaim(ctx, conn, deleteClaimSQL, e)
		return err
	})
	return removed, err
}

// EmptyWrite returns a statement that changes nothing, and fails on a read-only connection.
func (l *Ledger) EmptyWrite() string { return l.Rewrite("DELETE FROM {samsa_applied} WHERE 1 = 0") }

func (l *Ledger) replaceClaim(ctx context.Context, tx *sql.Tx, e Entry) error {
	if l.Kind != sqlkind.MySQL {
		return nil
	}
	deleted, err := l.changeClaim(ctx, tx, deleteClaimSQL, e)
	if err != nil {
		return err
	}
	if !deleted {
		return errEndedEarly
	}
	return l.insert(ctx, tx, e)
}

func (l *Ledger) changeClaim(ctx context.Context, on executor, format string, e Entry) (changed bool, err error) {
	statement := fmt.Sprintf(format, claimPrefix+l.name, e.Topic, e.Partition, e.TopicID, e.Last, e.MaxTime)
	result, err := on.ExecContext(ctx, statement)
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n == 1, err
}

func (l *Ledger) insert(ctx context.Context, tx *sql.Tx, e Entry) error {
	_, err := tx.ExecContext(ctx, l.Rewrite(insertRangeSQL), e.columns(l.name)...)
	if e.sequence != nil && err == nil {
		_, err = tx.ExecContext(ctx, l.Rewrite(insertSequenceSQL), e.sequence.columns(l.name)...)
	}
	return err
}

// verify fails unless the rows of tx are the only ones that contain the record. The primary key
// does not ensure that: another transaction's row may have been merged into a range since the
// caller's [Ledger.Find].
func (l *Ledger) verify(ctx context.Context, tx *sql.Tx, e Entry) error {
	switch m, err := l.Find(ctx, tx, e); {
	case err != nil:
		return err
	case m.ByOffset == 0:
		return errEndedEarly
	case m.ByOffset > 1 || m.BySequence > 1:
		return errors.New("another instance has applied the record")
	}
	return nil
}

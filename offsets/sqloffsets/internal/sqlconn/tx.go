package sqlconn

import (
	"context"
	"database/sql"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// A Tx is a transaction that holds its connection until [Tx.End], or until its context ends.
type Tx struct {
	*sql.Tx

	ctx         context.Context
	conn        *sql.Conn
	stopRelease func() bool // keeps the end of ctx from releasing conn
}

// Begin starts a transaction and calls firstWrite in it, with the retries of [Use]. If it succeeds,
// the caller must call [Tx.End], even after Commit.
func Begin(ctx context.Context, db *sql.DB, firstWrite func(*sql.Tx) error) (tx *Tx, err error) {
	err = retry(db, func() error {
		tx, err = beginOnce(ctx, db, firstWrite)
		return err
	})
	return tx, err
}

func beginOnce(ctx context.Context, db *sql.DB, firstWrite func(*sql.Tx) error) (*Tx, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	inner, err := conn.BeginTx(ctx, nil)
	if err != nil {
		err = sqlkind.ExplainBegin(err)
		release(conn, err)
		return nil, err
	}
	tx := &Tx{Tx: inner, ctx: ctx, conn: conn}
	tx.stopRelease = context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := firstWrite(inner); err != nil {
		tx.End(err)
		return nil, err
	}
	return tx, nil
}

// End rolls back the transaction unless it has been committed, and releases its connection. It
// evicts that if cause is a read-only error. Further calls do nothing.
func (tx *Tx) End(cause error) {
	if tx.reclaim() {
		release(tx.conn, cause)
	}
}

// EndAndDiagnose is like [Tx.End] for a transaction with the application's statements, which can
// cause a read-only error themselves. After such an error, it runs emptyWrite on the same connection.
// If that is refused too, the result matches [IsWithoutPrimary]. Otherwise it is cause.
func (tx *Tx) EndAndDiagnose(cause error, emptyWrite string) error {
	if !tx.reclaim() {
		return cause
	}
	var refusal error
	if sqlkind.IsReadOnly(cause) {
		_, refusal = tx.conn.ExecContext(tx.ctx, emptyWrite)
	}
	release(tx.conn, refusal)
	if sqlkind.IsReadOnly(refusal) {
		return explain(refusal)
	}
	return cause
}

// reclaim ends the transaction, and reports whether the caller must release the connection. Once
// the context has ended, database/sql may close the connection concurrently, and any other use of it
// could panic.
func (tx *Tx) reclaim() bool {
	_ = tx.Rollback() // a no-op after Commit
	return tx.ctx.Err() == nil && tx.stopRelease()
}

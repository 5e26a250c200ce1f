package sqlservice

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
	"github.com/samsalog/samsa/service/handle"
)

// handle applies the record of ctx, unless the ledger has it.
func (h *handler) handle(ctx context.Context, fn txFunc) error {
	h.running.Add(1)
	defer h.running.Add(-1)
	rec, _ := handle.Current(ctx)
	l, err := h.openLedger(ctx)
	if err != nil {
		return wrapError(sqlconn.DiagnoseQuery(ctx, h.db, err))
	}
	if l.Kind == sqlkind.SQLite {
		release, err := h.shared.becomeWriter(ctx)
		if err != nil {
			return err
		}
		defer release()
	}
	before, err := h.lookUp(ctx, l, &rec)
	if err != nil {
		return h.ledgerError(ctx, sqlconn.DiagnoseQuery(ctx, h.db, err))
	}
	if before.applied {
		return h.skip(ctx, l, before)
	}
	var result callResult
	result.txErr = h.apply(ctx, l, before.entry, func(tx *sql.Tx) error {
		result.called = true
		result.fnErr = fn(context.WithValue(ctx, cluster.OutputRefusalKey{}, errSend), tx)
		return result.fnErr
	}, before.fenceLoop)
	if result.txErr == nil {
		return nil
	}
	return h.resolveFailure(ctx, l, &rec, before, result)
}

// A callResult is the outcome of a record's transaction.
type callResult struct {
	called bool  // the application's function has run
	fnErr  error // its result
	txErr  error // that, or the error of another statement
}

// resolveFailure finds out whether a failed transaction has had any effect, and returns the result
// of the attempt.
func (h *handler) resolveFailure(ctx context.Context, l *ledger.Ledger, rec *samsa.Record, before lookup, r callResult) error {
	noPrimary := sqlconn.IsWithoutPrimary(r.txErr)
	if noPrimary && !r.called {
		return wrapError(r.txErr)
	}
	// If these queries fail, the next attempt repeats them.
	committedEarly, _ := l.RemoveClaim(ctx, before.entry)
	after, _ := h.lookUp(ctx, l, rec)
	switch {
	case after.applied && r.fnErr != nil && !isConflict(r.fnErr):
		return h.partlyApplied(rec, r.fnErr, "it counts as applied, so complete its effects by hand")
	case after.applied: // by another owner, or only the response to the commit was lost
		return h.skip(ctx, l, after)
	case committedEarly && r.called && r.fnErr == nil:
		return h.markApplied(ctx, l, before.entry)
	case committedEarly:
		return h.partlyApplied(rec, cmp.Or(r.fnErr, errInterrupted), "undo its effects before you send it back")
	case r.fnErr != nil && !noPrimary:
		return r.fnErr
	case after.copied && !before.copied: // a concurrent record has the same headers
		return handle.Later(0, nil)
	}
	return h.ledgerError(ctx, r.txErr)
}

// partlyApplied turns a record into a dead letter, because a retry could repeat its committed
// statements. It also logs that, since middleware may discard the error.
func (h *handler) partlyApplied(rec *samsa.Record, cause error, remedy string) error {
	h.cfg.Logger.Error("call failed after an early commit", "group", h.cfg.Group,
		"topic", rec.Topic, "partition", rec.Partition, "offset", rec.Offset, "error", cause,
		"remedy", "remove Commit and implicit commits, such as MySQL's CREATE TABLE, from the handler")
	return handle.Permanent(committedError{fmt.Errorf("sqlservice: the record is partly applied, "+
		"because of an explicit or implicit commit; %s: %w", remedy, cause)})
}

// A committedError keeps the App's middleware from repeating a call.
type committedError struct{ error }

func (e committedError) Unwrap() error { return e.error }
func (committedError) CallHadEffects() {}

// skip counts a record that has been applied before.
func (h *handler) skip(ctx context.Context, l *ledger.Ledger, found lookup) error {
	if !found.hasOffset { // the new offset of a repeat must not leave a gap
		if err := h.markApplied(ctx, l, found.entry.AtOffsetOnly()); err != nil {
			return err
		}
	}
	h.skipped.Add(1)
	return nil
}

func (h *handler) markApplied(ctx context.Context, l *ledger.Ledger, entry ledger.Entry) error {
	if err := h.apply(ctx, l, entry, func(*sql.Tx) error { return nil }); err != nil {
		return h.ledgerError(ctx, err)
	}
	return nil
}

// ledgerError wraps an error of the ledger. If a table may be missing, the next call reopens it.
func (h *handler) ledgerError(ctx context.Context, err error) error {
	if ctx.Err() == nil && !isConflict(err) && !sqlkind.IsOutOfConnections(err) && !sqlconn.IsWithoutPrimary(err) {
		h.ledger.Store(nil)
		h.loop.Clear()
	}
	return wrapError(err)
}

// apply calls fn in a transaction that adds a record to the ledger. The checks precede its commit.
func (h *handler) apply(ctx context.Context, l *ledger.Ledger, entry ledger.Entry, fn func(*sql.Tx) error, checks ...txFunc) (err error) {
	tx, err := sqlconn.Begin(ctx, h.db, func(tx *sql.Tx) error { return l.Begin(ctx, tx, entry) })
	if err != nil {
		return err
	}
	defer func() { err = tx.EndAndDiagnose(err, l.EmptyWrite()) }()
	if err := fn(tx.Tx); err != nil {
		return err
	}
	if err := l.Finish(ctx, tx.Tx, entry); err != nil {
		return err
	}
	for _, check := range checks {
		if err := check(ctx, tx.Tx); err != nil {
			return err
		}
	}
	defer h.inserted.Store(true)
	return tx.Commit()
}

package sqloffsets

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// undoEarlyCommit moves the offsets back if the application's function has failed with cause after
// a statement that commits implicitly, such as MySQL's CREATE TABLE. The records would otherwise
// count as processed. It returns the error for the application.
func (o *Offsets) undoEarlyCommit(ctx context.Context, tx *sql.Tx, updates []offsetUpdate, cause error) error {
	// A deadlock also ends the transaction, but rolls it back.
	if !o.usesQuestionMarkPlaceholders() || sqlkind.IsConflict(cause) || !hasEnded(ctx, tx) {
		return cause
	}
	for _, u := range updates {
		undo := offsetUpdate{partition: u.partition, before: u.after, after: u.before}
		undone, err := o.applyUpdate(ctx, tx, undo)
		if err != nil {
			return fmt.Errorf("sqloffsets: an implicit commit has stored the offset of %v; "+
				"set it back to %d, which has failed with %w: %w", u.partition, u.before, err, cause)
		}
		if !undone {
			return cause
		}
	}
	return fmt.Errorf("sqloffsets: a statement such as CREATE TABLE has committed implicitly, "+
		"so a retry repeats the effects of this call; run it outside the transaction: %w", cause)
}

// hasEnded reports whether MySQL has ended tx. A savepoint then lasts only for its own statement.
func hasEnded(ctx context.Context, tx *sql.Tx) bool {
	_, err := tx.ExecContext(ctx, "SAVEPOINT samsa")
	if err == nil {
		_, err = tx.ExecContext(ctx, "RELEASE SAVEPOINT samsa")
	}
	return sqlkind.IsUnknownSavepoint(err)
}

package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"time"
)

// Backlog returns the number of unpublished rows, and the time since the oldest was added. If that
// time grows, no relay is working, or a row cannot be published. Once a relay has noticed a
// restore, the rows that it must publish again count too, from the time of their latest publication.
func (o *Outbox) Backlog(ctx context.Context) (rows int64, age time.Duration, err error) {
	// The queue is read first, because a relay may move the rows of a plan from there to the missing ones.
	rows, age, err = o.countRows(ctx, "outbox = ?", o.cfg.Name)
	if err != nil {
		return 0, 0, err
	}
	plans, err := o.findPlanRow(ctx, anyServer)
	if err != nil {
		return 0, 0, fmt.Errorf("outbox: %w", err)
	}
	if len(plans) == 0 || plans[0].topic == "" {
		return rows, age, nil
	}
	label, id := plans[0].topic, plans[0].keyHash
	missing, missingAge, err := o.countRows(ctx, "outbox >= ? AND outbox <= ? AND (outbox > ? OR id > ?) AND topic <> ''", label, o.label(math.MaxInt64), label, id)
	if err != nil {
		return 0, 0, err
	}
	return rows + missing, max(age, missingAge), nil
}

func (o *Outbox) countRows(ctx context.Context, condition string, args ...any) (rows int64, age time.Duration, err error) {
	var oldest sql.NullInt64
	if err := o.queryRow(ctx, anyServer, "SELECT count(*), min(added_ms) FROM samsa_outbox WHERE "+condition, args, &rows, &oldest); err != nil {
		return 0, 0, fmt.Errorf("outbox: read table samsa_outbox: %w", err)
	}
	if oldest.Valid {
		age = max(time.Since(time.UnixMilli(oldest.Int64)), 0)
	}
	return rows, age, nil
}

// reportMissing stores for Backlog whether the cluster lacks the kept rows after its position.
func (r *relay) reportMissing(ctx context.Context, missing bool) error {
	label := ""
	if missing {
		label = r.label(r.position.batch)
	}
	_, err := r.updateRows(ctx, r.planRow, "topic = ?, key_hash = ?", label, r.position.id)
	return err
}

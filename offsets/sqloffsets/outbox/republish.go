package outbox

import (
	"context"
	"slices"
	"time"
)

// republish publishes the next kept rows that the cluster lacks, and clears r.behind once there are none.
// The cluster's position is the only record of the progress, so a crash needs no recovery.
func (r *relay) republish(ctx context.Context) error {
	rows, err := r.queryRows(ctx, r.keptAfter(r.position, r.limit))
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		r.behind = false
		r.cfg.Logger.Info("outbox has caught up with the restored cluster")
		return nil
	}
	switch i := slices.IndexFunc(rows, func(row row) bool { return row.isTombstone() }); {
	case i == 0:
		r.cfg.Logger.Error("outbox records are lost: the cluster's backup is older than Config.KeepPublished",
			"published_after", time.UnixMilli(r.position.batch).UTC(), "published_until", time.UnixMilli(rows[0].batch).UTC())
		return r.commit(ctx, nil, rows[0].position())
	case i > 0: // an expiry was interrupted
		rows = rows[:i]
	}
	r.adaptLimit(rows)
	ready, recs := r.prepare(ctx, rows)
	if len(ready) < len(rows) {
		return r.requeueHeld(ctx)
	}
	// No backup has these records yet, so their time begins again.
	if _, err := r.updateRows(ctx, idsOf(rows), "added_ms = ?", time.Now().UnixMilli()); err != nil {
		return err
	}
	if err := r.commit(ctx, recs, rows[len(rows)-1].position()); err != nil {
		return r.handleFailure(rows, err)
	}
	r.backoff = 0
	return nil
}

package outbox

import (
	"context"
	"time"
)

const (
	expiryInterval = time.Minute

	// maxExpiredRows exceeds maxBatchRows, so that expiry keeps up with a relay that is never idle.
	maxExpiredRows = maxBatchRows * 5 / 4
)

// expire deletes some of the rows that have been kept for long enough, if that is due.
func (r *relay) expire(ctx context.Context) error {
	if time.Now().Before(r.nextExpiry) {
		return nil
	}
	q := r.keptAfter(position{}, maxExpiredRows)
	q.withoutRecords = true
	rows, err := r.queryRows(ctx, q)
	if err != nil {
		return err
	}
	rows = expiredPrefix(rows, time.Now(), r.cfg.KeepPublished)
	if len(rows) < maxExpiredRows {
		r.nextExpiry = time.Now().Add(expiryInterval)
	}
	if len(rows) == 0 || len(rows) == 1 && rows[0].isTombstone() {
		return nil
	}
	// Nothing expires while the cluster is unreachable, because it may come back from a backup.
	if err := r.confirmPosition(ctx); err != nil {
		return err
	}
	ids := idsOf(rows)
	if r.keeping {
		newest := len(ids) - 1
		if _, err := r.updateRows(ctx, ids[newest:], "topic = '', key_hash = 0, record = ''"); err != nil {
			return err
		}
		ids = ids[:newest]
	}
	_, err = r.deleteRows(ctx, ids)
	return err
}

// expiredPrefix returns the leading rows that are older than keep. A row from the distant future counts
// too, or one wrong clock would stop the expiry of all later rows.
func expiredPrefix(rows []row, now time.Time, keep time.Duration) []row {
	for i := range rows {
		if !rows[i].isTombstone() && now.Sub(time.UnixMilli(rows[i].addedMs)).Abs() < keep {
			return rows[:i]
		}
	}
	return rows
}

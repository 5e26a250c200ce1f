// Package queues reports the unpublished rows of all outboxes in a database, including those that
// a deploy has renamed or removed. It never publishes them: they may belong to another service,
// with other grants, another partitioner or another cluster.
package queues

import (
	"context"
	"database/sql"
	"log/slog"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

const (
	watchInterval = time.Minute
	warnInterval  = time.Hour

	// maxBatch is at least the last part of every label of kept rows, and has the same width.
	maxBatch = "9999999999999999999"

	nextLabelSQL = `SELECT min(outbox) FROM {samsa_outbox} WHERE outbox > ?`
	queueSQL     = `SELECT count(*), coalesce(min(added_ms), 0),
		(SELECT coalesce(max(renewals), 0) FROM {samsa_outbox_relay} r WHERE r.outbox = ?)
		FROM {samsa_outbox} WHERE outbox = ?`
)

// A queue is an outbox with unpublished rows.
type queue struct {
	cluster.OutboxBacklog
	renewals int64 // of its lease; grows while it has a relay
}

// Monitor includes the outboxes of db in the health checks of a client. Errors are left to the
// probe of each outbox, because db may have none.
func Monitor(router *cluster.Router, db *sql.DB) {
	router.AddOutboxProbe(db, func(ctx context.Context) (all []cluster.OutboxBacklog, _ error) {
		found, _ := list(ctx, db)
		for _, q := range found {
			all = append(all, q.OutboxBacklog)
		}
		return all, nil
	})
}

// Watch logs the outboxes of db that have rows but no relay, until ctx ends.
func Watch(ctx context.Context, db *sql.DB, logger *slog.Logger) {
	renewals := make(map[string]int64)
	var warnings loglimit.ByKey[string]
	for {
		limited, cancel := context.WithTimeout(ctx, watchInterval)
		found, _ := list(limited, db) // relays and handlers report an outage
		cancel()
		for _, q := range found {
			previous, seen := renewals[q.Name]
			renewals[q.Name] = q.renewals
			abandoned := seen && previous == q.renewals && q.Age >= watchInterval
			if abandoned && warnings.Allow(q.Name, warnInterval) {
				logger.Warn("outbox has unpublished rows and no relay", "abandoned_outbox", q.Name, "rows", q.Rows,
					"age", q.Age, "remedy", "run an outbox with that Name until its Backlog is zero")
			}
		}
		if !sleep.For(ctx, watchInterval) {
			return
		}
	}
}

// list seeks from name to name in the index, so its cost does not depend on the kept rows. It also
// finds an outbox that has never had a relay.
func list(ctx context.Context, db *sql.DB) (all []queue, err error) {
	kind, err := sqlkind.Detect(ctx, db)
	if err != nil {
		return nil, err
	}
	tables, err := sqlkind.Locate(ctx, db, kind, "samsa_outbox", "samsa_outbox_relay")
	if err != nil || !tables.Readable {
		return nil, err
	}
	for label := ""; ; {
		var next sql.NullString
		err := db.QueryRowContext(ctx, tables.Rewrite(nextLabelSQL), label).Scan(&next)
		if err != nil || !next.Valid {
			return all, err
		}
		label = next.String
		if prefix, batch, ok := strings.CutLast(label, "/"); ok { // kept rows, or a plan
			if len(batch) == len(maxBatch) {
				label = max(label, prefix+"/"+maxBatch)
			}
			continue
		}
		var q queue
		var addedMs int64
		err = db.QueryRowContext(ctx, tables.Rewrite(queueSQL), label, label).Scan(&q.Rows, &addedMs, &q.renewals)
		if err != nil {
			return all, err
		}
		if q.Rows > 0 { // a relay may just have published them
			q.Name = label
			q.Age = max(time.Since(time.UnixMilli(addedMs)), 0)
			all = append(all, q)
		}
	}
}

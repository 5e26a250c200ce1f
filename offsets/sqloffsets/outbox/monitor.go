package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/queues"
)

// leftoverTimeout limits how long reportLeftovers delays a stop.
const leftoverTimeout = time.Second

// monitor includes this outbox and the others of its database in the client's health checks.
func (o *Outbox) monitor() {
	type key struct {
		db   *sql.DB
		name string
	}
	o.router().AddOutboxProbe(key{o.db, o.cfg.Name}, o.probe)
	queues.Monitor(o.router(), o.db)
}

func (o *Outbox) probe(ctx context.Context) ([]cluster.OutboxBacklog, error) {
	rows, age, err := o.Backlog(ctx)
	switch {
	case err == nil:
		return []cluster.OutboxBacklog{{Name: o.cfg.Name, Rows: rows, Age: age}}, o.readOnlyError()
	case strings.HasSuffix(err.Error(), "sql: database is closed"): // the outbox is out of use
		return nil, nil
	}
	return nil, fmt.Errorf("%s: %w", o.cfg.Name, err)
}

// readOnlyError reports that the relay finds no primary. The backlog then comes from a replica or a
// former primary, and may be outdated.
func (o *Outbox) readOnlyError() error {
	if err := o.readOnly.Load(); err != nil {
		return fmt.Errorf("%s: %w", o.cfg.Name, *err)
	}
	return nil
}

// reportLeftovers warns if a relay that has stopped leaves rows, and no other has the lease. The
// next build may not use the database at all, and could then not report them.
func (o *Outbox) reportLeftovers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leftoverTimeout)
	defer cancel()
	const unattended = `outbox = ? AND NOT EXISTS
		(SELECT 1 FROM samsa_outbox_relay r WHERE r.outbox = ? AND r.holder <> '')`
	rows, _, _ := o.countRows(ctx, unattended, o.cfg.Name, o.cfg.Name)
	if rows > 0 {
		o.cfg.Logger.Warn("outbox relay stopped with unpublished rows", "rows", rows,
			"remedy", "none if another instance or the next build has an outbox with this Name")
	}
}

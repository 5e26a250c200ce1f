package outbox

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A published row is kept in samsa_outbox, so that existing schemas need no migration. Four of its
// columns change:
//
//	outbox    becomes the label of its batch. No relay's query for new rows matches that, and the index on
//	          (outbox, id) sorts the kept rows by position.
//	nonce     becomes its complement, so that no receipt matches the row.
//	added_ms  becomes the time of its latest publication.
//	part      becomes the complement of its partition, which pins the row to that. Otherwise it is not negative.
//
// The newest expired row stays as a tombstone, without a topic and a record. A cluster whose position is
// before the tombstone lacks records that cannot be published again.

// label returns the column outbox of a batch's kept rows. The hash keeps the labels of different
// outboxes apart in collations that ignore case or punctuation.
func (o *Outbox) label(batch int64) string {
	sum := sha256.Sum256([]byte(o.cfg.Name))
	return fmt.Sprintf("%s/%x/%019d", o.cfg.Name, sum[:8], batch)
}

// batchOf is the inverse of [Outbox.label]. It returns zero for a row that is not published.
func batchOf(label string) (int64, error) {
	_, number, ok := strings.CutLast(label, "/")
	if !ok {
		return 0, nil
	}
	return strconv.ParseInt(number, 10, 64)
}

func (r *row) position() position { return position{r.batch, r.id} }
func (r *row) isTombstone() bool  { return r.topic == "" }

// keptAfter returns the query for the kept rows after a position.
func (o *Outbox) keptAfter(p position, limit int) rowQuery {
	first := o.label(p.batch)
	return rowQuery{first: first, last: o.label(math.MaxInt64), condition: " AND (outbox > ? OR id > ?)", args: []any{first, p.id}, limit: limit}
}

// lastKept returns the position of the newest kept row, or zero if there is none.
func (o *Outbox) lastKept(ctx context.Context) (position, error) {
	q := o.keptAfter(position{}, 1)
	q.newestFirst, q.withoutRecords = true, true
	rows, err := o.queryRows(ctx, q)
	if err != nil || len(rows) == 0 {
		return position{}, err
	}
	return rows[0].position(), nil
}

// mayKeep reports whether the relay can keep published rows. A relay of release 0.3.0 never inserted or
// updated a row, so the database's user may lack those privileges.
func (r *relay) mayKeep(ctx context.Context) (bool, error) {
	if r.cfg.KeepPublished < 0 {
		return false, nil
	}
	_, err := r.exec(ctx, "UPDATE samsa_outbox SET nonce = nonce WHERE 1 = 0")
	if err == nil {
		_, err = r.exec(ctx, insertInto+" SELECT outbox, nonce, added_ms, topic, part, key_hash, record FROM samsa_outbox WHERE 1 = 0")
	}
	if err != nil && isAccessDenied(err) {
		r.cfg.Logger.Warn("outbox cannot keep published rows for a restore of the cluster; grant INSERT and UPDATE on samsa_outbox", "err", err)
		return false, nil
	}
	return true, err
}

// isAccessDenied recognizes the errors of PostgreSQL, MySQL and MariaDB without importing a driver.
func isAccessDenied(err error) bool {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState() == "42501"
	}
	return strings.Contains(err.Error(), "Error 1142") || strings.Contains(err.Error(), "denied")
}

// unpin is the assignment for a row that is not pinned to a partition.
const unpin = "part = CASE WHEN part < 0 THEN -1 - part ELSE part END"

// retireRows takes the rows of a published batch out of the queue, and returns how many were still in it.
func (r *relay) retireRows(ctx context.Context, ids []rowID, batch int64) (int64, error) {
	if !r.keeping {
		return r.deleteRows(ctx, ids)
	}
	d, err := r.detectDialect(ctx, r.db)
	if err != nil {
		return 0, err
	}
	set, args := unpin, []any(nil)
	if batch == r.plan.batch && slices.Equal(ids, idsOf(r.plan.rows)) { // a restored database may lack the plan
		set, args = d.partitionOf(r.plan.rows)
		set = "part = -1 - " + set
	}
	return r.updateRows(ctx, ids, set+", outbox = ?, nonce = -1 - nonce, added_ms = ?", append(args, r.label(batch), time.Now().UnixMilli())...)
}

// requeueHeld moves the held rows that the cluster lacks back into the queue, so that its position can
// pass them. It begins with the newest, so an interruption leaves the rows of each key in order.
func (r *relay) requeueHeld(ctx context.Context) error {
	q := r.keptAfter(r.position, maxBatchRows)
	notHeld, args := r.held.condition()
	q.condition, q.args = q.condition+" AND topic <> '' AND NOT (1 = 1"+notHeld+")", append(q.args, args...)
	q.newestFirst, q.withoutRecords = true, true
	for {
		rows, err := r.queryRows(ctx, q)
		if err != nil || len(rows) == 0 {
			return err
		}
		if _, err := r.updateRows(ctx, idsOf(rows), unpin+", outbox = ?, nonce = -1 - nonce", r.cfg.Name); err != nil {
			return err
		}
		q.last = r.label(rows[len(rows)-1].batch)
	}
}

package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

// Limits of one INSERT statement. A larger row gets its own.
const (
	maxInsertRows  = 100
	maxInsertBytes = 1 << 20
)

const (
	insertColumns = " (outbox, nonce, added_ms, topic, part, key_hash, record)"
	insertInto    = "INSERT INTO samsa_outbox" + insertColumns
)

// noTime is the stored timestamp of a record whose Time is zero.
const noTime = math.MinInt64

// A rowID identifies a row for all time.
type rowID struct{ id, nonce int64 }

// A row is a row of the table samsa_outbox. The record is one value, because not every driver keeps nil
// and empty values apart.
type row struct {
	rowID
	topic     string
	partition int64
	keyHash   int64 // of the topic and the key; random without a key, which implies no order
	data      []byte
	addedMs   int64
	batch     int64 // zero until the row is published
	pinned    bool  // the row is kept, and partition is that of its first publication
}

func idsOf(rows []row) []rowID {
	ids := make([]rowID, len(rows))
	for i := range rows {
		ids[i] = rows[i].rowID
	}
	return ids
}

// checkEncodable returns an error if a record would not be read back from its row as it is.
func checkEncodable(rec *samsa.Record) error {
	switch {
	case len(rec.Headers) > log.MaxHeaders:
		return fmt.Errorf("%w: %d headers; the limit is %d", samsa.ErrTooLarge, len(rec.Headers), log.MaxHeaders)
	case rec.Time.Year() < 0 || rec.Time.Year() > 9999:
		return fmt.Errorf("%w: it is in the year %d", samsa.ErrInvalidTimestamp, rec.Time.Year())
	}
	return nil
}

func newRow(rec *samsa.Record) row {
	r := row{nonce: rand.Int64(), topic: rec.Topic, partition: int64(rec.Partition)}
	if r.keyHash = r.nonce; rec.Key != nil {
		r.keyHash = hashOf(rec.Topic + "/" + string(rec.Key))
	}
	timestamp := int64(noTime)
	if !rec.Time.IsZero() {
		timestamp = rec.Time.UnixMilli()
	}
	var b log.Builder
	b.Append(timestamp, rec.Key, rec.Value, rec.Headers)
	r.data = b.Build()
	return r
}

// record decodes the row. The error matches [samsa.ErrCorrupt].
func (r *row) record() (samsa.Record, error) {
	var stored log.Record
	batch, _, err := log.SplitBatch(r.data)
	if err == nil {
		err = batch.Check()
	}
	if err != nil {
		return samsa.Record{}, fmt.Errorf("%w: column record: %w", samsa.ErrCorrupt, err)
	}
	if reader := batch.Reader(); batch.Count() != 1 || !reader.Next(&stored) {
		return samsa.Record{}, fmt.Errorf("%w: column record does not hold one record", samsa.ErrCorrupt)
	}
	rec := samsa.Record{Topic: r.topic, Partition: samsa.PartitionID(r.partition), Key: stored.Key, Value: stored.Value, Headers: stored.Headers}
	if stored.Timestamp != noTime {
		rec.Time = time.UnixMilli(stored.Timestamp)
	}
	return rec, nil
}

// insertRows inserts rows, which get ascending IDs.
func (o *Outbox) insertRows(ctx context.Context, tx *sql.Tx, rows []row) error {
	d, err := o.detectDialect(ctx, tx)
	for now := time.Now().UnixMilli(); err == nil && len(rows) > 0; {
		var args []any
		n, bytes := 0, 0
		for _, r := range rows[:min(len(rows), maxInsertRows)] {
			if bytes += len(r.data); bytes > maxInsertBytes && n > 0 {
				break
			}
			args = append(args, o.cfg.Name, r.nonce, now, r.topic, r.partition, r.keyHash, r.data)
			n++
		}
		values := strings.Repeat(", (?, ?, ?, ?, ?, ?, ?)", n)[1:]
		_, err = tx.ExecContext(ctx, "INSERT INTO "+o.locateTable(ctx, d)+insertColumns+" VALUES"+d.rewrite(values), args...)
		rows = rows[n:]
	}
	return err
}

// selectRows returns the oldest rows that are not held: at most limit, and no more after maxBatchBytes.
// They must come from one query. Its snapshot then has every row that had committed when one of them
// was added, and that row has a lower ID.
func (o *Outbox) selectRows(ctx context.Context, limit int, held *holds) ([]row, error) {
	condition, args := held.condition()
	return o.queryRows(ctx, rowQuery{first: o.cfg.Name, last: o.cfg.Name, condition: condition, args: args, limit: limit})
}

// A rowQuery selects rows in the order of the index on (outbox, id).
type rowQuery struct {
	// first and last bound the column outbox. With an equality instead, a planner could scan the primary
	// key, and pass all kept rows in each poll.
	first, last string

	condition      string // empty, or begins with AND
	args           []any
	limit          int
	newestFirst    bool
	withoutRecords bool
	from           server
}

func (q *rowQuery) sql(d *dialect) string {
	record, order := "record", "outbox, id"
	if q.withoutRecords {
		record = "NULL"
	}
	if q.newestFirst {
		order = "outbox DESC, id DESC"
	}
	return d.rewrite(fmt.Sprintf("SELECT outbox, id, nonce, added_ms, topic, part, key_hash, %s FROM samsa_outbox WHERE outbox >= ? AND outbox <= ?%s ORDER BY %s LIMIT %d",
		record, q.condition, order, q.limit))
}

// queryRows returns no more rows after maxBatchBytes.
func (o *Outbox) queryRows(ctx context.Context, q rowQuery) (rows []row, err error) {
	err = o.read(ctx, q.from, func(ctx context.Context, conn *sql.Conn, d *dialect) error {
		rows, err = q.run(ctx, conn, d)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read table samsa_outbox: %w", err)
	}
	return rows, nil
}

func (q *rowQuery) run(ctx context.Context, conn *sql.Conn, d *dialect) (rows []row, err error) {
	result, err := conn.QueryContext(ctx, q.sql(d), append([]any{q.first, q.last}, q.args...)...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = result.Close() }()
	for bytes := 0; bytes < maxBatchBytes && result.Next(); {
		var r row
		var label string
		if err := result.Scan(&label, &r.id, &r.nonce, &r.addedMs, &r.topic, &r.partition, &r.keyHash, &r.data); err != nil {
			return nil, err
		}
		if r.batch, err = batchOf(label); err != nil {
			return nil, err
		}
		if r.batch != 0 && r.partition < 0 {
			r.pinned, r.partition = true, -1-r.partition
		}
		rows, bytes = append(rows, r), bytes+len(r.data)
	}
	return rows, result.Err()
}

// deleteRows deletes published rows, and returns how many there still were. Any relay may do so at any
// time, even a fenced one.
func (o *Outbox) deleteRows(ctx context.Context, published []rowID) (int64, error) {
	d, err := o.detectDialect(ctx, o.db)
	if err != nil || len(published) == 0 {
		return 0, err
	}
	match, args := d.matchRows(published)
	n, err := o.exec(ctx, d.deleteByID+" WHERE "+match, args...)
	if err != nil {
		return 0, fmt.Errorf("delete from table samsa_outbox: %w", err)
	}
	return n, nil
}

// updateRows applies a SET clause to rows, and returns how many it has changed. It needs the lease,
// because a relay that has been paused may have missed a restore.
func (r *relay) updateRows(ctx context.Context, ids []rowID, set string, args ...any) (int64, error) {
	d, err := r.detectDialect(ctx, r.db)
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	const hasLease = "EXISTS (SELECT 1 FROM samsa_outbox_relay r WHERE r.outbox = ? AND r.holder = ?)"
	match, matchArgs := d.matchRows(ids)
	n, err := r.exec(ctx, d.updateByID+" SET "+set+" WHERE "+match+" AND "+hasLease, slices.Concat(args, matchArgs, []any{r.cfg.Name, r.lease.holder})...)
	switch {
	case err != nil:
		return 0, fmt.Errorf("update table samsa_outbox: %w", err)
	case n < int64(len(ids)):
		return n, r.lease.check(ctx)
	}
	return n, nil
}

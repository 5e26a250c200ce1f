package sqloffsets

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
)

// Schema is the statement that creates the table samsa_offsets if it does not exist. Run it with
// your other migrations, or call [Offsets.CreateTable]. Do not strip the /*! comment: MySQL and
// MariaDB execute it, which makes them compare group names exactly.
const Schema = `CREATE TABLE IF NOT EXISTS samsa_offsets (
	grp      varchar(249) /*! CHARACTER SET binary */ NOT NULL, -- the consumer group
	topic    varchar(249) NOT NULL, -- for people: topic_id decides
	topic_id char(32)     NOT NULL,
	part     integer      NOT NULL,
	next     bigint       NOT NULL, -- the offset of the first record that has not taken effect
	PRIMARY KEY (grp, topic_id, part)
)`

// maxGroupNameBytes is the width of the column grp. Some databases would silently truncate a longer
// name.
const maxGroupNameBytes = 249

const (
	selectOffsetsSQL = `SELECT topic_id, part, next FROM samsa_offsets WHERE grp = $1`
	insertOffsetSQL  = `INSERT INTO samsa_offsets (grp, topic, topic_id, part, next) VALUES ($1, $2, $3, $4, $5)`
	updateOffsetSQL  = `UPDATE samsa_offsets SET next = $1 WHERE grp = $2 AND topic_id = $3 AND part = $4 AND next = $5`
)

// CreateTable creates the table samsa_offsets if it does not exist. Several processes may call it
// concurrently.
func (o *Offsets) CreateTable(ctx context.Context) error {
	_, err := sqlconn.Exec(ctx, o.db, Schema)
	if err == nil {
		return nil
	}
	if _, readErr := o.readOffsets(ctx); readErr == nil {
		return nil // another process created the table concurrently
	}
	return fmt.Errorf("sqloffsets: create table: %w", err)
}

// Next returns the stored offset of each partition, or -1 for a partition that has none. It
// implements [samsa.ExternalOffsets], and is normally called only by the consumer. The group must
// be the one passed to [New].
func (o *Offsets) Next(ctx context.Context, group string, partitions []samsa.StoredPartition) ([]samsa.Offset, error) {
	if n := max(len(group), len(o.group)); n > maxGroupNameBytes {
		return nil, fmt.Errorf("sqloffsets: the group's name has %d bytes; the limit is %d", n, maxGroupNameBytes)
	}
	if group != o.group {
		return nil, fmt.Errorf("sqloffsets: these are the offsets of group %q, and the consumer's group is %q", o.group, group)
	}
	if logger := callback.Logger(ctx); logger != nil {
		o.settings.Check(ctx, o.db, logger)
		o.skipLogger.Store(logger)
	}
	rows, err := o.readOffsets(ctx)
	if err != nil {
		return nil, err
	}
	if err := o.detectKind(ctx); err != nil {
		return nil, err
	}
	o.handler.Clear() // the previous owner of the partitions may have been a handler
	if err := o.checkCommits(ctx, partitions, rows); err != nil {
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	list := make([]samsa.Offset, len(partitions))
	for i, p := range partitions {
		at, ok := rows[rowKeyOf(p)]
		if !ok {
			list[i] = -1
			continue
		}
		list[i], o.nextOffsets[p] = at, at
		o.recordConsumerRestart(p)
	}
	return list, nil
}

// Begin stores first as the offset of a partition unless it already has one, and returns the stored
// offset. It implements [samsa.ExternalOffsets]. Applications can call it to migrate the committed
// offsets of an existing group.
//
// To do so, stop the group, and pass the committed offset of each partition.
// [samsa.Record.StoredPartition] of any record in the partition returns p.
func (o *Offsets) Begin(ctx context.Context, group string, p samsa.StoredPartition, first samsa.Offset) (samsa.Offset, error) {
	// Next validates the group before anything is stored, and detects the driver's placeholder
	// style.
	if _, err := o.Next(ctx, group, nil); err != nil {
		return 0, err
	}
	start, err := o.handlerStart(ctx, p)
	if err != nil {
		return 0, fmt.Errorf("sqloffsets: read the progress of a SQL handler: %w", err)
	}
	if start > 0 {
		first = max(first, start)
	}
	if err := o.checkFirstOffset(p, first); err != nil {
		return 0, err
	}
	_, insertErr := sqlconn.Exec(ctx, o.db, o.rewritePlaceholders(insertOffsetSQL), group, p.Topic, p.TopicID, int64(p.Partition), int64(first))
	got, err := o.Next(ctx, group, []samsa.StoredPartition{p})
	switch {
	case err != nil:
		return 0, err
	case got[0] < 0 && insertErr != nil:
		return 0, fmt.Errorf("sqloffsets: first offset of %v: %w", p, insertErr)
	case got[0] < 0:
		return 0, fmt.Errorf("sqloffsets: first offset of %v was stored and is not there", p)
	}
	return got[0], nil // may have been stored by another consumer first
}

// A rowKey identifies one of the group's rows.
type rowKey struct {
	topicID   string
	partition int64
}

func rowKeyOf(p samsa.StoredPartition) rowKey { return rowKey{p.TopicID, int64(p.Partition)} }

// readOffsets reads all of the group's offsets. If the query fails with $1 placeholders, it retries
// with ? and remembers if that works.
func (o *Offsets) readOffsets(ctx context.Context) (map[rowKey]samsa.Offset, error) {
	rows, err := o.db.QueryContext(ctx, o.rewritePlaceholders(selectOffsetsSQL), o.group)
	if err != nil && ctx.Err() == nil && !o.usesQuestionMarkPlaceholders() {
		var retryErr error
		if rows, retryErr = o.db.QueryContext(ctx, toQuestionMarkPlaceholders(selectOffsetsSQL), o.group); retryErr == nil {
			o.mu.Lock()
			o.questionMarkPlaceholders = true
			o.mu.Unlock()
			err = nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("sqloffsets: read table samsa_offsets, which CreateTable creates: %w", err)
	}
	defer func() { _ = rows.Close() }()
	all := make(map[rowKey]samsa.Offset)
	for rows.Next() {
		var k rowKey
		var next int64
		if err := rows.Scan(&k.topicID, &k.partition, &next); err != nil {
			return nil, fmt.Errorf("sqloffsets: read table samsa_offsets: %w", err)
		}
		all[k] = samsa.Offset(next)
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("sqloffsets: read table samsa_offsets: %w", err)
	}
	return all, nil
}

// refreshOffsets rereads the rows that the updates refer to, caches those that have advanced, and
// reports whether any has. It returns ErrMovedBack if a row has a lower offset than expected or is
// missing.
func (o *Offsets) refreshOffsets(ctx context.Context, updates []offsetUpdate) (bool, error) {
	rows, err := o.readOffsets(ctx)
	if err != nil {
		return false, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	advanced := false
	for _, u := range updates {
		at, ok := rows[rowKeyOf(u.partition)]
		switch {
		case !ok:
			return false, fmt.Errorf("%w: that of %v was %d, and is gone", ErrMovedBack, u.partition, u.before)
		case at < u.before:
			return false, fmt.Errorf("%w: that of %v was %d, and is %d", ErrMovedBack, u.partition, u.before, at)
		case at > u.before:
			o.nextOffsets[u.partition], advanced = at, true
		}
	}
	return advanced, nil
}

// applyUpdate executes an update and reports whether the row had the expected offset.
func (o *Offsets) applyUpdate(ctx context.Context, tx *sql.Tx, u offsetUpdate) (bool, error) {
	return o.changeRow(ctx, tx, updateOffsetSQL, int64(u.after), o.group, u.partition.TopicID, int64(u.partition.Partition), int64(u.before))
}

// changeRow executes a statement and reports whether it has changed one row.
func (o *Offsets) changeRow(ctx context.Context, tx *sql.Tx, statement string, args ...any) (bool, error) {
	res, err := tx.ExecContext(ctx, o.rewritePlaceholders(statement), args...)
	if err != nil {
		return false, err
	}
	n, err := res.RowsAffected()
	return n == 1, err
}

func (o *Offsets) usesQuestionMarkPlaceholders() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.questionMarkPlaceholders
}

// rewritePlaceholders rewrites a statement for the driver's placeholder style.
func (o *Offsets) rewritePlaceholders(statement string) string {
	if o.usesQuestionMarkPlaceholders() {
		return toQuestionMarkPlaceholders(statement)
	}
	return statement
}

// toQuestionMarkPlaceholders replaces the placeholders $1 to $5 with ?. They must appear in
// ascending order.
func toQuestionMarkPlaceholders(statement string) string {
	for _, n := range "12345" {
		statement = strings.Replace(statement, "$"+string(n), "?", 1)
	}
	return statement
}

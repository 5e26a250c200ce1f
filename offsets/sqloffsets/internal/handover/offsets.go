// Package handover lets a sqloffsets loop and a SQL handler take turns under one group name.
//
// The loop's progress is one offset per partition, and the handler's is a ledger with gaps, so
// neither can be converted to the other. Instead, each skips the records that the other has
// applied, and checks that again before it commits. Both then hold a lock on the loop's row, so at
// most one of them applies a record.
package handover

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// A Position is the loop's progress in one partition. An offset is -1 if it is not stored.
type Position struct {
	// Next is the offset at which the loop resumes.
	Next samsa.Offset

	// Resumed is the lowest offset from which the loop has run since the group has had a ledger. An
	// earlier dead letter may precede the loop's first record.
	Resumed samsa.Offset

	// Passed is the offset up to which Next has accounted for the ledger. If Next is lower, an
	// operator wants those records processed again.
	Passed samsa.Offset
}

// Resumed and Passed are marks: extra rows of samsa_offsets that match no partition.
//
//	topic     is the name of the mark.
//	topic_id  is a hash of that name and the topic's ID.
//	part      is -1 minus the partition.
const (
	resumedMark = "handover/resumed"
	passedMark  = "handover/passed"

	selectSQL = `SELECT next FROM {samsa_offsets} WHERE grp = ? AND topic_id = ? AND part = ?`
	updateSQL = `UPDATE {samsa_offsets} SET next = ? WHERE grp = ? AND topic_id = ? AND part = ? AND next = ?`
	insertSQL = `INSERT INTO {samsa_offsets} (next, grp, topic_id, part, topic) VALUES (?, ?, ?, ?, ?)`
)

var shareLocks = map[sqlkind.Kind]string{sqlkind.Postgres: " FOR SHARE", sqlkind.MySQL: " LOCK IN SHARE MODE"}

func markRow(name string, p samsa.StoredPartition) samsa.StoredPartition {
	sum := sha256.Sum256([]byte(name + " " + p.TopicID))
	return samsa.StoredPartition{Topic: name, TopicID: hex.EncodeToString(sum[:16]), Partition: -1 - p.Partition}
}

// Offsets is the rows of one loop in samsa_offsets.
type Offsets struct {
	db     *sql.DB
	tables *sqlkind.Tables
	group  string
}

// OpenOffsets returns nil if the group has no rows, or the user may not read them.
func OpenOffsets(ctx context.Context, db *sql.DB, kind sqlkind.Kind, group string) (*Offsets, error) {
	tables, err := sqlkind.Locate(ctx, db, kind, "samsa_offsets")
	if err != nil || !tables.Readable {
		return nil, err
	}
	var rows int
	err = db.QueryRowContext(ctx, tables.Rewrite(`SELECT count(*) FROM {samsa_offsets} WHERE grp = ?`), group).Scan(&rows)
	if err != nil || rows == 0 {
		return nil, err
	}
	return &Offsets{db: db, tables: tables, group: group}, nil
}

// Read returns the position in a partition. o may be nil.
func (o *Offsets) Read(ctx context.Context, p samsa.StoredPartition) (Position, error) {
	pos := Position{Next: -1, Resumed: -1, Passed: -1}
	if o == nil {
		return pos, nil
	}
	var args []any
	for _, row := range []samsa.StoredPartition{p, markRow(resumedMark, p), markRow(passedMark, p)} {
		args = append(args, o.group, row.TopicID, row.Partition)
	}
	const column = "coalesce((" + selectSQL + "), -1)"
	query := o.tables.Rewrite("SELECT " + column + ", " + column + ", " + column)
	err := o.db.QueryRowContext(ctx, query, args...).Scan(&pos.Next, &pos.Resumed, &pos.Passed)
	return pos, err
}

// LockNext returns [Position.Next], and keeps the loop from changing it until tx ends, if the user
// may lock it. o may be nil.
func (o *Offsets) LockNext(ctx context.Context, tx *sql.Tx, p samsa.StoredPartition) (next samsa.Offset, err error) {
	if o == nil {
		return -1, nil
	}
	query := selectSQL
	if o.tables.Writable {
		query += shareLocks[o.tables.Kind]
	}
	err = tx.QueryRowContext(ctx, o.tables.Rewrite(query), o.group, p.TopicID, p.Partition).Scan(&next)
	if errors.Is(err, sql.ErrNoRows) {
		return -1, nil
	}
	return next, err
}

// Advance moves the loop's offset past records that the handler has applied. It does nothing if
// the position has changed, or the user may not change it.
func (o *Offsets) Advance(ctx context.Context, p samsa.StoredPartition, from Position, next samsa.Offset) (err error) {
	if !o.tables.Writable || next == from.Next {
		return nil
	}
	var stored bool
	tx, err := sqlconn.Begin(ctx, o.db, func(tx *sql.Tx) (err error) {
		stored, err = o.store(ctx, tx, p, from.Next, next)
		return err
	})
	if err != nil {
		return err
	}
	defer func() { tx.End(err) }()
	if !stored {
		return nil
	}
	if _, err := o.store(ctx, tx.Tx, markRow(passedMark, p), from.Passed, next); err != nil {
		return err
	}
	return tx.Commit()
}

// StoreMarks stores Resumed and Passed, in a transaction that has updated Next.
func (o *Offsets) StoreMarks(ctx context.Context, tx *sql.Tx, p samsa.StoredPartition, from, to Position) error {
	_, err := o.store(ctx, tx, markRow(resumedMark, p), from.Resumed, to.Resumed)
	if err == nil {
		_, err = o.store(ctx, tx, markRow(passedMark, p), from.Passed, to.Passed)
	}
	return err
}

// store changes a row, and reports whether it had the expected offset.
func (o *Offsets) store(ctx context.Context, tx *sql.Tx, row samsa.StoredPartition, from, to samsa.Offset) (bool, error) {
	var result sql.Result
	var err error
	switch {
	case from == to:
		return true, nil
	case from < 0:
		result, err = tx.ExecContext(ctx, o.tables.Rewrite(insertSQL), to, o.group, row.TopicID, row.Partition, row.Topic)
	default:
		result, err = tx.ExecContext(ctx, o.tables.Rewrite(updateSQL), to, o.group, row.TopicID, row.Partition, from)
	}
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n == 1, err
}

// Package ledger stores the set of records that a group of handlers has applied to a SQL database.
//
// The transaction that applies a record also inserts a row for it. Rows are later merged into ranges of
// offsets, but never expire. So the set is exact however late a record comes again, and needs one row per
// partition, plus one for each gap. A record of an outbox also has a row by its sequence, which stays the same
// when it is published again at another offset.
package ledger

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// Schema creates the tables. The last one is read first, so its existence implies that of the others.
const Schema = `CREATE TABLE IF NOT EXISTS samsa_applied (
	ledger       varchar(249) /*! CHARACTER SET binary */ NOT NULL,
	topic        varchar(249) /*! CHARACTER SET binary */ NOT NULL,
	part         integer      NOT NULL,
	topic_id     varchar(32)  NOT NULL,
	first_offset bigint       NOT NULL,
	last_offset  bigint       NOT NULL,
	min_time_ms  bigint       NOT NULL,
	max_time_ms  bigint       NOT NULL,
	PRIMARY KEY (ledger, topic, part, topic_id, last_offset, max_time_ms)
);
CREATE TABLE IF NOT EXISTS samsa_applied_outbox (
	ledger       varchar(249) /*! CHARACTER SET binary */ NOT NULL,
	topic        varchar(249) /*! CHARACTER SET binary */ NOT NULL,
	part         integer      NOT NULL,
	topic_id     varchar(32)  NOT NULL,
	first_offset bigint       NOT NULL,
	last_offset  bigint       NOT NULL,
	outbox       bigint       NOT NULL,
	first_seq    varchar(40)  NOT NULL,
	last_seq     varchar(40)  NOT NULL,
	PRIMARY KEY (ledger, topic, part, outbox, last_seq)
);
CREATE TABLE IF NOT EXISTS samsa_applied_groups (
	grp     varchar(249) /*! CHARACTER SET binary */ NOT NULL PRIMARY KEY,
	ledger  varchar(249) /*! CHARACTER SET binary */ NOT NULL, -- the first name of the group
	audited text         /*! (16000000) */ NOT NULL
);
`

const (
	insertRangeSQL = `INSERT INTO {samsa_applied} (ledger, topic, part, topic_id, first_offset, last_offset, min_time_ms, max_time_ms)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?)`
	insertSequenceSQL = `INSERT INTO {samsa_applied_outbox} (ledger, topic, part, topic_id, first_offset, last_offset, outbox, first_seq, last_seq)
		VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)`

	// The limits keep a lookup from scanning all later rows. Rows overlap only if offsets have been reused.
	countRangesSQL = `SELECT count(*) FROM (SELECT first_offset, min_time_ms FROM {samsa_applied}
		WHERE ledger = ? AND topic = ? AND part = ? AND topic_id = ? AND last_offset >= ? AND max_time_ms >= ? ORDER BY last_offset LIMIT 8) later
		WHERE first_offset <= ? AND min_time_ms <= ?`
	countSequencesSQL = `SELECT count(*) FROM (SELECT first_seq, last_seq FROM {samsa_applied_outbox}
		WHERE ledger = ? AND topic = ? AND part = ? AND outbox = ? AND last_seq >= ? ORDER BY last_seq LIMIT 2) later
		WHERE first_seq <= ? AND last_seq <= ?`

	maxSequence = "9999999999999999999999999999999999999999"
)

// A Ledger is the applied records of one group. It is safe for concurrent use.
type Ledger struct {
	*sqlkind.Tables

	db          *sql.DB
	group, name string
}

// Open returns the ledger of a group, and creates the tables if they are missing. A new group shares the
// ledger of its former name, so that a rename and its rollback need not move any row.
func Open(ctx context.Context, db *sql.DB, group, formerGroup string) (*Ledger, error) {
	kind, err := sqlkind.Detect(ctx, db)
	if err != nil {
		return nil, err
	}
	l := &Ledger{db: db, group: group, name: group}
	if err := l.locate(ctx, kind); err != nil {
		return nil, err
	}
	err = l.readName(ctx, db, group)
	switch {
	case err == nil && l.Readable: // otherwise another instance has just created the tables
		return l, nil
	case sqlkind.IsOutOfConnections(err):
		return nil, err
	case err != nil && !errors.Is(err, sql.ErrNoRows):
		if err := createTables(ctx, db); err != nil {
			return nil, fmt.Errorf("create the tables of sqlservice.Schema: %w", err)
		}
	}
	if err := l.locate(ctx, kind); err != nil { // the tables may be new
		return nil, err
	}
	if err := sqlconn.Use(ctx, db, func(conn *sql.Conn) error { return l.register(ctx, conn, formerGroup) }); err != nil {
		return nil, err
	}
	return l, nil
}

// register inserts the row of the group. It needs one connection, because another might reach a
// former primary, which lacks the row.
func (l *Ledger) register(ctx context.Context, conn *sql.Conn, formerGroup string) error {
	if err := l.readName(ctx, conn, formerGroup); err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	_, insertErr := conn.ExecContext(ctx, l.Rewrite(`INSERT INTO {samsa_applied_groups} (grp, ledger, audited) VALUES (?, ?, '{}')`), l.group, l.name)
	if err := l.readName(ctx, conn, l.group); err != nil { // another instance may have been first
		return errors.Join(insertErr, err)
	}
	return nil
}

func (l *Ledger) locate(ctx context.Context, kind sqlkind.Kind) (err error) {
	l.Tables, err = sqlkind.Locate(ctx, l.db, kind, "samsa_applied_groups", "samsa_applied", "samsa_applied_outbox")
	return err
}

func (l *Ledger) readName(ctx context.Context, q sqlkind.Querier, group string) error {
	const query = `SELECT ledger FROM {samsa_applied_groups} WHERE grp = ?`
	return q.QueryRowContext(ctx, l.Rewrite(query), group).Scan(&l.name)
}

func createTables(ctx context.Context, db *sql.DB) error {
	for statement := range strings.SplitSeq(strings.TrimSuffix(Schema, ";\n"), ";\n") {
		if _, err := sqlconn.Exec(ctx, db, statement); err != nil { // PostgreSQL fails if another process wins the race
			if _, err = sqlconn.Exec(ctx, db, statement); err != nil {
				return err
			}
		}
	}
	return nil
}

// An Entry identifies a record.
type Entry struct {
	Range
	sequence *sequenceRange // nil unless the record comes from an outbox
	repeated bool           // the outbox has published it again
}

// EntryOf returns the entry of a record in the topic with the given ID.
func EntryOf(rec *samsa.Record, topicID string) Entry {
	p, ms := samsa.StoredPartition{Topic: rec.Topic, TopicID: topicID, Partition: rec.Partition}, rec.Time.UnixMilli()
	e := Entry{Range: Range{p, rec.Offset, rec.Offset, ms, ms}}
	if o, ok := origin.Of(rec); ok {
		seq := fmt.Sprintf("%020d%020d", uint64(o.Sequence.Batch), uint64(o.Sequence.Row))
		e.sequence, e.repeated = &sequenceRange{p, rec.Offset, rec.Offset, o.Source, seq, seq}, o.Round != 0
	}
	return e
}

// AtOffsetOnly returns e without its identity in an outbox.
func (e Entry) AtOffsetOnly() Entry { return Entry{Range: e.Range} }

// AsRepeat returns e as if its outbox had published it again, so that it matches every range that
// contains its sequence.
func (e Entry) AsRepeat() Entry {
	e.repeated = true
	return e
}

// Matches counts the rows that contain a record.
type Matches struct{ ByOffset, BySequence int }

// Find looks up a record.
func (l *Ledger) Find(ctx context.Context, q sqlkind.Querier, e Entry) (m Matches, err error) {
	err = q.QueryRowContext(ctx, l.Rewrite(countRangesSQL), l.name, e.Topic, e.Partition, e.TopicID, e.First, e.MinTime, e.First, e.MinTime).Scan(&m.ByOffset)
	if s := e.sequence; s != nil && err == nil {
		// A first publication is never inside a range, unless the application has copied the headers of a record.
		limit := s.lastSeq
		if e.repeated {
			limit = maxSequence
		}
		err = q.QueryRowContext(ctx, l.Rewrite(countSequencesSQL), l.name, e.Topic, e.Partition, s.outbox, s.lastSeq, s.lastSeq, limit).Scan(&m.BySequence)
	}
	return m, err
}

// OffsetOfSequence returns the offset at which the sequence of e was applied, or -1 if a merge has
// discarded that.
func (l *Ledger) OffsetOfSequence(ctx context.Context, e Entry) (at samsa.Offset, err error) {
	const query = `SELECT coalesce(max(last_offset), -1) FROM {samsa_applied_outbox}
		WHERE ledger = ? AND topic = ? AND part = ? AND outbox = ? AND last_seq = ?`
	s := e.sequence
	err = l.db.QueryRowContext(ctx, l.Rewrite(query), l.name, s.Topic, s.Partition, s.outbox, s.lastSeq).Scan(&at)
	return at, err
}

// TopicIDAt returns the ID that a topic had when a record was written, judging by the timestamps of the applied
// records, or "" if none is known. It never returns except.
func (l *Ledger) TopicIDAt(ctx context.Context, rec *samsa.Record, except string) (found string, err error) {
	var id string
	var since int64
	err = l.scan(ctx, []any{&id, &since}, func() {
		if found == "" || since <= rec.Time.UnixMilli() {
			found = id
		}
	}, `SELECT topic_id, min(min_time_ms) FROM {samsa_applied} WHERE ledger = ? AND topic = ? AND part = ? AND topic_id <> ?
		GROUP BY topic_id ORDER BY 2, 1`, l.name, rec.Topic, rec.Partition, except)
	return found, err
}

// Audited returns the value of the latest [Ledger.SetAudited].
func (l *Ledger) Audited(ctx context.Context) (offsets map[string]samsa.Offset, err error) {
	var text []byte
	if err = l.db.QueryRowContext(ctx, l.Rewrite(`SELECT audited FROM {samsa_applied_groups} WHERE grp = ?`), l.group).Scan(&text); err == nil {
		err = json.Unmarshal(text, &offsets)
	}
	return offsets, err
}

// SetAudited stores up to which offset each partition has been checked for records that were not applied.
func (l *Ledger) SetAudited(ctx context.Context, offsets map[string]samsa.Offset) error {
	text, err := json.Marshal(offsets)
	if err == nil {
		_, err = sqlconn.Exec(ctx, l.db, l.Rewrite(`UPDATE {samsa_applied_groups} SET audited = ? WHERE grp = ?`), string(text), l.group)
	}
	return err
}

// scan calls visit after it has read each row of a query into columns.
func (l *Ledger) scan(ctx context.Context, columns []any, visit func(), query string, args ...any) error {
	rows, err := l.db.QueryContext(ctx, l.Rewrite(query), args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		if err := rows.Scan(columns...); err != nil {
			return err
		}
		visit()
	}
	return rows.Err()
}

package sqloffsets

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/samsalog/samsa"
)

// Schema creates the table, unless it exists. Run it with your other migrations, or call
// [Offsets.CreateTable]. Keep the /*! comment: MySQL and MariaDB execute it, and then compare group
// names exactly.
const Schema = `CREATE TABLE IF NOT EXISTS samsa_offsets (
	grp      varchar(249) /*! CHARACTER SET binary */ NOT NULL, -- the consumer group
	topic    varchar(249) NOT NULL, -- for people: topic_id decides
	topic_id char(32)     NOT NULL,
	part     integer      NOT NULL,
	next     bigint       NOT NULL, -- the offset of the first record that has not taken effect
	PRIMARY KEY (grp, topic_id, part)
)`

// maxGroup is the width of the column grp. Some databases would truncate a longer name.
const maxGroup = 249

const (
	selectRows = `SELECT topic_id, part, next FROM samsa_offsets WHERE grp = $1`
	insertRow  = `INSERT INTO samsa_offsets (grp, topic, topic_id, part, next) VALUES ($1, $2, $3, $4, $5)`
	updateRow  = `UPDATE samsa_offsets SET next = $1 WHERE grp = $2 AND topic_id = $3 AND part = $4 AND next = $5`
)

// CreateTable creates the table samsa_offsets, unless it exists.
func (o *Offsets) CreateTable(ctx context.Context) error {
	_, err := o.db.ExecContext(ctx, Schema)
	if err == nil {
		return nil
	}
	if _, there := o.rows(ctx); there == nil {
		return nil // another process has created it in the same moment
	}
	return fmt.Errorf("sqloffsets: create table: %w", err)
}

// Next implements [samsa.ExternalOffsets].
func (o *Offsets) Next(ctx context.Context, group string, partitions []samsa.StoredPartition) ([]samsa.Offset, error) {
	if n := max(len(group), len(o.group)); n > maxGroup {
		return nil, fmt.Errorf("sqloffsets: the group's name has %d bytes; the limit is %d", n, maxGroup)
	}
	if group != o.group {
		return nil, fmt.Errorf("sqloffsets: these are the offsets of group %q, and the consumer's group is %q", o.group, group)
	}
	rows, err := o.rows(ctx)
	if err != nil {
		return nil, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	list := make([]samsa.Offset, len(partitions))
	for i, p := range partitions {
		at, ok := rows[key(p)]
		if !ok {
			list[i] = -1
			continue
		}
		list[i], o.next[p] = at, at
		o.noteRestart(p)
	}
	return list, nil
}

// Begin implements [samsa.ExternalOffsets].
func (o *Offsets) Begin(ctx context.Context, group string, p samsa.StoredPartition, first samsa.Offset) (samsa.Offset, error) {
	// This validates the group before anything is stored, and detects the driver's placeholders.
	if _, err := o.Next(ctx, group, nil); err != nil {
		return 0, err
	}
	_, failed := o.db.ExecContext(ctx, o.adapt(insertRow), group, p.Topic, p.TopicID, int64(p.Partition), int64(first))
	got, err := o.Next(ctx, group, []samsa.StoredPartition{p})
	switch {
	case err != nil:
		return 0, err
	case got[0] < 0 && failed != nil:
		return 0, fmt.Errorf("sqloffsets: first offset of %v: %w", p, failed)
	case got[0] < 0:
		return 0, fmt.Errorf("sqloffsets: first offset of %v was stored and is not there", p)
	}
	return got[0], nil // perhaps that of another consumer, which was quicker
}

// A rowKey names a row of the group.
type rowKey struct {
	topic string
	part  int64
}

func key(p samsa.StoredPartition) rowKey { return rowKey{p.TopicID, int64(p.Partition)} }

// rows returns the group's offsets.
func (o *Offsets) rows(ctx context.Context) (map[rowKey]samsa.Offset, error) {
	rows, err := o.db.QueryContext(ctx, o.adapt(selectRows), o.group)
	if err != nil && ctx.Err() == nil && !o.asks() {
		var other error
		if rows, other = o.db.QueryContext(ctx, questioned(selectRows), o.group); other == nil {
			o.mu.Lock()
			o.questions = true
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
		if err := rows.Scan(&k.topic, &k.part, &next); err != nil {
			return nil, fmt.Errorf("sqloffsets: read table samsa_offsets: %w", err)
		}
		all[k] = samsa.Offset(next)
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("sqloffsets: read table samsa_offsets: %w", err)
	}
	return all, nil
}

// look reads the rows of moves that failed. It reports whether one has moved on.
func (o *Offsets) look(ctx context.Context, moves []move) (bool, error) {
	rows, err := o.rows(ctx)
	if err != nil {
		return false, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	on := false
	for _, m := range moves {
		at, ok := rows[key(m.partition)]
		switch {
		case !ok:
			return false, fmt.Errorf("%w: that of %v was %d, and is gone", ErrMovedBack, m.partition, m.before)
		case at < m.before:
			return false, fmt.Errorf("%w: that of %v was %d, and is %d", ErrMovedBack, m.partition, m.before, at)
		case at > m.before:
			o.next[m.partition], on = at, true
		}
	}
	return on, nil
}

// move reports whether the row had the expected offset.
func (o *Offsets) move(ctx context.Context, tx *sql.Tx, m move) (bool, error) {
	res, err := tx.ExecContext(ctx, o.adapt(updateRow), int64(m.after), o.group, m.partition.TopicID, int64(m.partition.Partition), int64(m.before))
	if err != nil {
		return false, err
	}
	n, err := res.RowsAffected()
	return n == 1, err
}

func (o *Offsets) asks() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.questions
}

// adapt returns a statement as the driver takes it.
func (o *Offsets) adapt(statement string) string {
	if o.asks() {
		return questioned(statement)
	}
	return statement
}

// questioned returns a statement with ? in place of $1 and so on, which are in their order.
func questioned(statement string) string {
	for _, n := range "12345" {
		statement = strings.Replace(statement, "$"+string(n), "?", 1)
	}
	return statement
}

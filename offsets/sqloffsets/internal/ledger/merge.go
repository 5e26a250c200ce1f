package ledger

import (
	"context"
	"database/sql"
	"sort"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// maxMergedRows limits one transaction, which holds up the handlers on SQLite.
const maxMergedRows = 5000

// A Range is a row of samsa_applied. It contains the records from First to Last whose timestamps are from MinTime
// to MaxTime. The timestamps exclude the records that reuse those offsets after a partition has lost its end.
type Range struct {
	samsa.StoredPartition
	First, Last      samsa.Offset
	MinTime, MaxTime int64 // Unix milliseconds
}

func (r Range) columns(ledger string) []any {
	return []any{ledger, r.Topic, r.Partition, r.TopicID, r.First, r.Last, r.MinTime, r.MaxTime}
}

// A sequenceRange is a row of samsa_applied_outbox. It contains the records of one outbox in one partition.
type sequenceRange struct {
	samsa.StoredPartition
	first, last       samsa.Offset // of the publications that were applied
	outbox            int64
	firstSeq, lastSeq string // of fixed width
}

func (s sequenceRange) columns(ledger string) []any {
	return []any{ledger, s.Topic, s.Partition, s.TopicID, s.first, s.last, s.outbox, s.firstSeq, s.lastSeq}
}

// A Gap is the offsets from From up to, but not including, To.
type Gap struct {
	samsa.StoredPartition
	From, To samsa.Offset
}

// Ranges returns the rows of each partition, sorted by First.
func (l *Ledger) Ranges(ctx context.Context) (map[samsa.StoredPartition][]Range, error) {
	all := make(map[samsa.StoredPartition][]Range)
	var r Range
	return all, l.scan(ctx, []any{&r.Topic, &r.Partition, &r.TopicID, &r.First, &r.Last, &r.MinTime, &r.MaxTime},
		func() { all[r.StoredPartition] = append(all[r.StoredPartition], r) },
		`SELECT topic, part, topic_id, first_offset, last_offset, min_time_ms, max_time_ms FROM {samsa_applied} WHERE ledger = ? ORDER BY first_offset, max_time_ms`, l.name)
}

// Merge joins the results of [Ledger.Ranges] that are adjacent, or separated by a gap for which isEmpty reports that
// no record can come from it. It asks for the gaps of a partition in ascending order. Concurrent calls are safe.
func (l *Ledger) Merge(ctx context.Context, all map[samsa.StoredPartition][]Range, isEmpty func(Gap) bool) error {
	merged := make(map[samsa.StoredPartition][]Range)
	for p, rows := range all {
		for _, run := range runs(rows, func(a, b Range) bool {
			return a.Last+1 == b.First || a.Last < b.First && isEmpty(Gap{p, a.Last + 1, b.First})
		}) {
			r := run[0]
			for _, next := range run {
				r.Last, r.MinTime, r.MaxTime = next.Last, min(r.MinTime, next.MinTime), max(r.MaxTime, next.MaxTime)
			}
			err := l.replace(ctx, len(run), insertRangeSQL, r.columns(l.name),
				l.deleteFrom("{samsa_applied}")+` WHERE ledger = ? AND topic = ? AND part = ? AND topic_id = ? AND last_offset BETWEEN ? AND ? AND first_offset BETWEEN ? AND ?`,
				l.name, p.Topic, p.Partition, p.TopicID, r.First, r.Last, r.First, run[len(run)-1].First)
			if err != nil {
				return err
			}
			merged[p] = append(merged[p], r)
		}
	}
	return l.mergeSequences(ctx, merged)
}

// mergeSequences joins two rows of an outbox if all offsets between them have been applied. Sequences ascend with
// offsets, so the same is then true of all sequences between them.
func (l *Ledger) mergeSequences(ctx context.Context, applied map[samsa.StoredPartition][]Range) error {
	var rows []sequenceRange
	var s sequenceRange
	err := l.scan(ctx, []any{&s.Topic, &s.Partition, &s.TopicID, &s.first, &s.last, &s.outbox, &s.firstSeq, &s.lastSeq}, func() { rows = append(rows, s) },
		`SELECT topic, part, topic_id, first_offset, last_offset, outbox, first_seq, last_seq FROM {samsa_applied_outbox}
		WHERE ledger = ? ORDER BY topic, part, outbox, last_seq`, l.name)
	if err != nil {
		return err
	}
	for _, run := range runs(rows, func(a, b sequenceRange) bool {
		ranges := applied[a.StoredPartition]
		i := sort.Search(len(ranges), func(i int) bool { return ranges[i].First > a.last }) - 1
		return a.StoredPartition == b.StoredPartition && a.outbox == b.outbox && a.last < b.first && i >= 0 && b.first <= ranges[i].Last
	}) {
		s = run[0]
		s.last, s.lastSeq = run[len(run)-1].last, run[len(run)-1].lastSeq
		err := l.replace(ctx, len(run), insertSequenceSQL, s.columns(l.name),
			l.deleteFrom("{samsa_applied_outbox}")+` WHERE ledger = ? AND topic = ? AND part = ? AND outbox = ? AND last_seq BETWEEN ? AND ? AND first_seq >= ?`,
			l.name, s.Topic, s.Partition, s.outbox, s.firstSeq, s.lastSeq, s.firstSeq)
		if err != nil {
			return err
		}
	}
	return nil
}

// runs splits rows wherever two neighbours cannot be joined, and after maxMergedRows.
func runs[R any](rows []R, canJoin func(a, b R) bool) (all [][]R) {
	for len(rows) > 0 {
		n := 1
		for n < min(len(rows), maxMergedRows) && canJoin(rows[n-1], rows[n]) {
			n++
		}
		all, rows = append(all, rows[:n]), rows[n:]
	}
	return all
}

// deleteFrom begins a statement that deletes a range of the primary key. MySQL would scan a small
// table, and so wait for the claims of running calls.
func (l *Ledger) deleteFrom(table string) string {
	if l.Kind == sqlkind.MySQL {
		return "DELETE " + table + " FROM " + table + " FORCE INDEX (PRIMARY)"
	}
	return "DELETE FROM " + table
}

// replace deletes n rows, and inserts their union. It does nothing if another instance has changed them.
func (l *Ledger) replace(ctx context.Context, n int, insert string, union []any, deletion string, args ...any) (err error) {
	if n == 1 {
		return nil
	}
	var result sql.Result
	tx, err := sqlconn.Begin(ctx, l.db, func(tx *sql.Tx) (err error) {
		result, err = tx.ExecContext(ctx, l.Rewrite(deletion), args...)
		return err
	})
	if err != nil {
		return err
	}
	defer func() { tx.End(err) }()
	if deleted, err := result.RowsAffected(); err != nil || deleted != int64(n) {
		return err
	}
	if _, err := tx.ExecContext(ctx, l.Rewrite(insert), union...); err != nil {
		return err
	}
	return tx.Commit()
}

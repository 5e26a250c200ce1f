package ledger

import (
	"context"
	"database/sql"
	"errors"
	"math"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// OpenExisting is like [Open], but creates nothing. It returns nil if the group has no ledger, or
// the user may not read it.
func OpenExisting(ctx context.Context, db *sql.DB, kind sqlkind.Kind, group string) (*Ledger, error) {
	l := &Ledger{db: db, group: group}
	if err := l.locate(ctx, kind); err != nil || !l.Readable {
		return nil, err
	}
	switch err := l.readName(ctx, db, group); {
	case errors.Is(err, sql.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return l, nil
}

// Start returns the offset of the first applied record of a partition, or 0 if there is none.
func (l *Ledger) Start(ctx context.Context, p samsa.StoredPartition) (start samsa.Offset, err error) {
	const query = `SELECT coalesce(min(first_offset), 0) FROM {samsa_applied}
		WHERE ledger = ? AND topic = ? AND part = ? AND topic_id = ?`
	err = l.db.QueryRowContext(ctx, l.Rewrite(query), l.name, p.Topic, p.Partition, p.TopicID).Scan(&start)
	return start, err
}

// End returns the offset after the last applied record of a partition, or 0 if there is none.
func (l *Ledger) End(ctx context.Context, q sqlkind.Querier, p samsa.StoredPartition) (end samsa.Offset, err error) {
	const query = `SELECT coalesce(max(last_offset) + 1, 0) FROM {samsa_applied}
		WHERE ledger = ? AND topic = ? AND part = ? AND topic_id = ?`
	err = q.QueryRowContext(ctx, l.Rewrite(query), l.name, p.Topic, p.Partition, p.TopicID).Scan(&end)
	return end, err
}

// HasOffset reports whether a record with any timestamp has been applied at the offset of e.
func (l *Ledger) HasOffset(ctx context.Context, e Entry) (bool, error) {
	var rows int
	err := l.db.QueryRowContext(ctx, l.Rewrite(countRangesSQL), l.name, e.Topic, e.Partition, e.TopicID,
		e.First, int64(math.MinInt64), e.First, int64(math.MaxInt64)).Scan(&rows)
	return rows > 0, err
}

package sqloffsets

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
)

// An outboxProgress is a row of samsa_offsets, so that existing schemas need no migration. It matches no
// partition, so release 0.3.0 ignores it.
//
//	topic_id  is a hash of the outbox's source and the topic's name.
//	part      is -1 minus the partition.
//	topic     is the encoded progress.
//	next      is 0.
//
// Like an offset, it is cached, and changed only if it has the cached value. A query in the transaction would
// fix MySQL's snapshot before the application has taken its locks.
const (
	selectProgressSQL = `SELECT topic_id, part, topic FROM samsa_offsets WHERE grp = $1 AND part < 0`
	updateProgressSQL = `UPDATE samsa_offsets SET topic = $1 WHERE grp = $2 AND topic_id = $3 AND part = $4 AND topic = $5`
)

var errNotUpdated = errors.New("the row is as expected, and was not updated")

// A stream is the records of one outbox in one partition.
type stream struct {
	source    int64
	topic     string
	partition samsa.PartitionID
}

func (s stream) rowKey() rowKey {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", s.source, s.topic))
	return rowKey{hex.EncodeToString(sum[:16]), -1 - int64(s.partition)}
}

// A progressUpdate changes the row of a stream.
type progressUpdate struct {
	row    rowKey
	exists bool
	before string
	after  outboxProgress
}

// dropRepeats removes, in place, the records that have been processed at other offsets. The result is valid
// only if the updates succeed.
func (o *Offsets) dropRepeats(recs []samsa.Record) (fresh []samsa.Record, updates map[stream]*progressUpdate) {
	fresh, updates = recs[:0], make(map[stream]*progressUpdate)
	for _, rec := range recs {
		if from, ok := origin.Of(&rec); ok {
			s := stream{from.Source, rec.Topic, rec.Partition}
			if updates[s] == nil {
				updates[s] = o.cachedProgress(s.rowKey())
			}
			repeat := updates[s].after.advance(from, rec.StoredPartition().TopicID, rec.Offset)
			if repeat {
				continue
			}
		}
		fresh = append(fresh, rec)
	}
	return fresh, updates
}

func (o *Offsets) cachedProgress(row rowKey) *progressUpdate {
	o.mu.Lock()
	defer o.mu.Unlock()
	text, exists := o.progress[row]
	return &progressUpdate{row, exists, text, decodeProgress(text)}
}

// storeProgress fails if a row does not have its cached value. tx has locked the offsets of the partitions,
// so the order does not matter.
func (o *Offsets) storeProgress(ctx context.Context, tx *sql.Tx, updates map[stream]*progressUpdate) error {
	for _, u := range updates {
		text := u.after.encode()
		if text == u.before { // after a rewind; MySQL would not count the row
			continue
		}
		statement, args := insertOffsetSQL, []any{o.group, text, u.row.topicID, u.row.partition, 0}
		if u.exists {
			statement, args = updateProgressSQL, []any{text, o.group, u.row.topicID, u.row.partition, u.before}
		}
		changed, err := o.changeRow(ctx, tx, statement, args...)
		if err != nil {
			return err
		}
		if !changed {
			return errNotUpdated
		}
	}
	return nil
}

// refreshProgress rereads the rows of the updates into the cache, and reports whether any was outdated.
func (o *Offsets) refreshProgress(ctx context.Context, updates map[stream]*progressUpdate) (outdated bool, err error) {
	stored, err := o.readProgress(ctx)
	if err != nil {
		return false, fmt.Errorf("sqloffsets: read table samsa_offsets: %w", err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, u := range updates {
		text, exists := stored[u.row]
		outdated = outdated || exists != u.exists || text != u.before
		delete(o.progress, u.row)
		if exists {
			o.progress[u.row] = text
		}
	}
	return outdated, nil
}

// refreshUncachedProgress is like refreshProgress, but does nothing if all rows are cached. It avoids an
// INSERT that fails, which the database would log as an error.
func (o *Offsets) refreshUncachedProgress(ctx context.Context, updates map[stream]*progressUpdate) (outdated bool, err error) {
	for _, u := range updates {
		if !u.exists {
			return o.refreshProgress(ctx, updates)
		}
	}
	return false, nil
}

func (o *Offsets) readProgress(ctx context.Context) (map[rowKey]string, error) {
	rows, err := o.db.QueryContext(ctx, o.rewritePlaceholders(selectProgressSQL), o.group)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	all := make(map[rowKey]string)
	for rows.Next() {
		var k rowKey
		var text string
		if err := rows.Scan(&k.topicID, &k.partition, &text); err != nil {
			return nil, err
		}
		all[k] = text
	}
	return all, rows.Err()
}

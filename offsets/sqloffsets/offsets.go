package sqloffsets

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/samsalog/samsa"
)

// ErrMovedBack means that a stored offset is lower than it was, such as after the database was
// restored from a backup. Records since then have not taken effect. Close the consumer, and begin
// again with a new one: it begins where the database says.
var ErrMovedBack = errors.New("sqloffsets: stored offset has moved back")

// Offsets are those of one consumer group. Its methods may be called at any time, from any
// goroutine. Use one Offsets for all consumers of the group in a process, or one for each.
type Offsets struct {
	db    *sql.DB
	group string

	mu        sync.Mutex                             // guards all below
	next      map[samsa.StoredPartition]samsa.Offset // as stored, when this process last looked
	failed    map[samsa.StoredPartition]*failure
	calls     map[samsa.StoredPartition][]*call // running, oldest first
	questions bool                              // the driver takes ?, and not $1
}

var _ samsa.ExternalOffsets = (*Offsets)(nil)

// New returns the offsets of a group in a database. It does not use the database yet.
func New(db *sql.DB, group string) *Offsets {
	return &Offsets{
		db: db, group: group, next: make(map[samsa.StoredPartition]samsa.Offset),
		failed: make(map[samsa.StoredPartition]*failure), calls: make(map[samsa.StoredPartition][]*call),
	}
}

// Do processes a record once. It calls process in a transaction, which also stores the offset
// after the record. It commits the transaction, unless process returns an error. Then Do returns
// that error, and nothing has taken effect.
//
// After any error, later records of the partition fail with [ErrOutOfOrder] until the record has
// succeeded; a new consumer delivers it again. If retention has deleted it by then, that consumer
// gets ErrOutOfOrder too, and the next one goes on. To give up on a record, call Do with a function
// that does nothing. Pass a partition's records in order: one that was left out counts as
// processed once a later one is.
//
// If another consumer has processed the record, Do returns nil without calling process. After a
// conflict with another consumer it may call process again, in a new transaction.
func (o *Offsets) Do(ctx context.Context, rec samsa.Record, process func(tx *sql.Tx) error) error {
	return o.DoAll(ctx, []samsa.Record{rec}, func(tx *sql.Tx, _ []samsa.Record) error { return process(tx) })
}

// DoAll processes records in one transaction, such as those of a Poll. It works as [Offsets.Do].
// The function gets the records that have not taken effect yet.
func (o *Offsets) DoAll(ctx context.Context, recs []samsa.Record, process func(tx *sql.Tx, recs []samsa.Record) error) error {
	c, err := o.enter(ctx, recs)
	defer o.leave(c)
	if err != nil {
		return err
	}
	for {
		moves, left, err := o.plan(recs)
		if err != nil || len(left) == 0 {
			return err
		}
		if refusal := o.checkOrder(c, moves); refusal != nil {
			if advanced, err := o.look(ctx, moves); !advanced {
				return errors.Join(refusal, err)
			}
			continue // another consumer may have processed the failed record
		}
		done, err := o.try(ctx, moves, func(tx *sql.Tx) error { return process(tx, left) })
		if done {
			o.markOvertaken(c, moves)
		}
		if done || err != nil {
			return err
		}
	}
}

// A move takes the row of a partition from one offset to another.
type move struct {
	partition     samsa.StoredPartition
	before, after samsa.Offset
}

// plan returns the records that have not taken effect as far as is known here, and the moves of
// the partitions that they come from.
func (o *Offsets) plan(recs []samsa.Record) (moves []move, left []samsa.Record, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, rec := range recs {
		p := rec.StoredPartition()
		next, known := o.next[p]
		switch {
		case !known:
			return nil, nil, fmt.Errorf("sqloffsets: %v has no offset here: set ConsumerConfig.ExternalOffsets, and process records as they were received", p)
		case rec.Offset < next:
			continue
		}
		left = append(left, rec)
		if i := slices.IndexFunc(moves, func(m move) bool { return m.partition == p }); i >= 0 {
			moves[i].after = max(moves[i].after, rec.Offset+1)
		} else {
			moves = append(moves, move{p, next, rec.Offset + 1})
		}
	}
	slices.SortFunc(moves, func(a, b move) int { // so that no two transactions wait for each other
		if c := strings.Compare(a.partition.TopicID, b.partition.TopicID); c != 0 {
			return c
		}
		return int(a.partition.Partition) - int(b.partition.Partition)
	})
	return moves, left, nil
}

// try makes one transaction. It reports whether that took effect. If it is false without an
// error, another consumer was quicker.
func (o *Offsets) try(ctx context.Context, moves []move, process func(tx *sql.Tx) error) (done bool, err error) {
	tx, err := o.db.BeginTx(ctx, nil)
	if err != nil {
		return false, fmt.Errorf("sqloffsets: %w", err)
	}
	defer func() { _ = tx.Rollback() }() // of no effect after a commit
	for _, m := range moves {
		moved, err := o.move(ctx, tx, m)
		if moved {
			continue
		}
		_ = tx.Rollback()
		// A database may report a conflict as an error. The row shows whether it was one.
		again, lookErr := o.look(ctx, moves)
		switch {
		case errors.Is(lookErr, ErrMovedBack), lookErr != nil && err == nil:
			return false, lookErr
		case again:
			return false, nil
		case err == nil:
			err = errors.New("the row is as expected, and was not updated")
		}
		return false, fmt.Errorf("sqloffsets: offset of %v: %w", m.partition, err)
	}
	if err := process(tx); err != nil {
		return false, err
	}
	err = tx.Commit()
	if err == nil {
		o.note(moves)
		return true, nil
	}
	// The answer may have been lost, and then the row shows that the transaction took effect.
	if again, lookErr := o.look(ctx, moves); lookErr == nil && again {
		return false, nil
	}
	return false, fmt.Errorf("sqloffsets: commit: %w", err)
}

// note remembers moves that have taken effect.
func (o *Offsets) note(moves []move) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, m := range moves {
		o.next[m.partition] = m.after
	}
}

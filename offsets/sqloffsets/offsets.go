package sqloffsets

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/handover"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlconn"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlitecheck"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqlkind"
)

// ErrMovedBack means that a stored offset has decreased or disappeared, for example because the
// database was restored from a backup. The effects of the records after that offset are lost. Close
// the consumer and create a new one, which resumes at the stored offset.
var ErrMovedBack = errors.New("sqloffsets: stored offset has moved back")

// Offsets stores the offsets of one consumer group in a SQL database. It implements
// [samsa.ExternalOffsets] and is safe for concurrent use. The group's consumers in a process may
// share one Offsets or have one each.
type Offsets struct {
	db       *sql.DB
	group    string
	settings sqlitecheck.Checker
	pacer    sqlitecheck.Pacer

	detectedKind atomic.Int32 // a sqlkind.Kind
	handler      handover.Cache[handlerState]
	passed       sync.Map                    // of passedOffset, by samsa.StoredPartition
	withoutEpoch sync.Map                    // of callback.Commit.WithoutEpoch, by samsa.StoredPartition without a row
	skipLogger   atomic.Pointer[slog.Logger] // the consumer's, until logSkipped has used it

	mu                       sync.Mutex                             // guards the fields below
	nextOffsets              map[samsa.StoredPartition]samsa.Offset // stored offsets, as last read or written by this Offsets
	progress                 map[rowKey]string                      // the same for the rows of outboxes
	failedByPartition        map[samsa.StoredPartition]*failedRecords
	activeCalls              map[samsa.StoredPartition][]*processingCall // calls in progress, oldest first
	questionMarkPlaceholders bool                                        // the driver's placeholder is ? rather than $1
}

var _ samsa.ExternalOffsets = (*Offsets)(nil)

// New returns the Offsets for a group. It does not access the database.
func New(db *sql.DB, group string) *Offsets {
	return &Offsets{
		db: db, group: group, nextOffsets: make(map[samsa.StoredPartition]samsa.Offset), progress: make(map[rowKey]string),
		failedByPartition: make(map[samsa.StoredPartition]*failedRecords), activeCalls: make(map[samsa.StoredPartition][]*processingCall),
	}
}

// Do processes a record exactly once. It calls process in a transaction that also stores the offset
// after the record, and commits that transaction. If process returns an error, Do rolls the
// transaction back and returns the error. The record must come from a consumer that has o as its
// ExternalOffsets.
//
// After any error, Do fails with [ErrOutOfOrder] for later records of the partition until the
// failed record succeeds; a new consumer delivers that record again. If retention has deleted it by
// then, the new consumer also gets ErrOutOfOrder, and the one after that continues. To skip a
// record, call Do with a function that does nothing.
//
// Pass the records of a partition in order. An omitted record counts as processed as soon as a
// later one has been processed.
//
// If the record has already been processed, for example by another consumer or by a SQL handler of
// the group, Do returns nil without calling process. That includes a record that an outbox has
// published again after a restore. After a conflict with another consumer, Do may call process
// again in a new transaction.
func (o *Offsets) Do(ctx context.Context, rec samsa.Record, process func(tx *sql.Tx) error) error {
	return o.DoAll(ctx, []samsa.Record{rec}, func(tx *sql.Tx, _ []samsa.Record) error { return process(tx) })
}

// DoAll is like [Offsets.Do], but processes several records, such as the result of a Poll, in one
// transaction. It passes to process only the records that have not been processed yet.
func (o *Offsets) DoAll(ctx context.Context, recs []samsa.Record, process func(tx *sql.Tx, recs []samsa.Record) error) error {
	c, err := o.beginCall(ctx, recs)
	defer o.endCall(c)
	if err != nil {
		return err
	}
	for {
		updates, unprocessed, err := o.planOffsetUpdates(recs)
		if err != nil || len(unprocessed) == 0 {
			return err
		}
		if orderErr := o.checkNoFailedRecordSkipped(c, updates); orderErr != nil {
			if advanced, err := o.refreshOffsets(ctx, updates); !advanced {
				return errors.Join(orderErr, err)
			}
			continue // another consumer may have processed the failed record
		}
		done, err := o.runTransaction(ctx, updates, unprocessed, process)
		if done {
			o.failCallsWithSkippedRecords(c, updates)
		}
		if done || err != nil {
			return err
		}
	}
}

// An offsetUpdate advances the row of a partition from one offset to another.
type offsetUpdate struct {
	partition     samsa.StoredPartition
	before, after samsa.Offset
}

// planOffsetUpdates returns the records that are still unprocessed according to the cached offsets,
// and the updates that processing them requires.
func (o *Offsets) planOffsetUpdates(recs []samsa.Record) (updates []offsetUpdate, unprocessed []samsa.Record, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, rec := range recs {
		p := rec.StoredPartition()
		next, known := o.nextOffsets[p]
		switch {
		case !known:
			return nil, nil, fmt.Errorf("sqloffsets: %v has no offset here: set ConsumerConfig.ExternalOffsets, and process records as they were received", p)
		case rec.Offset < next:
			continue
		}
		unprocessed = append(unprocessed, rec)
		if i := slices.IndexFunc(updates, func(u offsetUpdate) bool { return u.partition == p }); i >= 0 {
			updates[i].after = max(updates[i].after, rec.Offset+1)
		} else {
			updates = append(updates, offsetUpdate{p, next, rec.Offset + 1})
		}
	}
	slices.SortFunc(updates, func(a, b offsetUpdate) int { // a fixed lock order prevents deadlocks
		if c := strings.Compare(a.partition.TopicID, b.partition.TopicID); c != 0 {
			return c
		}
		return int(a.partition.Partition) - int(b.partition.Partition)
	})
	return updates, unprocessed, nil
}

// runTransaction applies the updates and calls process in one transaction, and reports whether it
// committed. If it returns false and no error, the cached rows were outdated, and the caller
// must plan again.
func (o *Offsets) runTransaction(ctx context.Context, updates []offsetUpdate, recs []samsa.Record, process func(*sql.Tx, []samsa.Record) error) (done bool, err error) {
	recs, progress := o.dropRepeats(recs)
	outdated, err := o.refreshUncachedProgress(ctx, progress)
	if outdated || err != nil {
		return false, err
	}
	if o.kind() == sqlkind.SQLite {
		o.pacer.Wait(ctx, o.db)
		defer o.pacer.Done()
	}
	plan, err := o.planHandover(ctx, updates, recs)
	if err != nil {
		return false, fmt.Errorf("sqloffsets: read the progress of a SQL handler: %w", err)
	}
	tx, err := o.beginTransaction(ctx, updates)
	if tx == nil {
		return false, err
	}
	defer func() { tx.End(err) }()
	if err := o.storeProgress(ctx, tx.Tx, progress); err != nil {
		tx.End(err)
		outdated, refreshErr := o.refreshProgress(ctx, progress)
		if outdated || refreshErr != nil {
			return false, refreshErr
		}
		return false, fmt.Errorf("sqloffsets: store the progress of an outbox: %w", err)
	}
	if len(plan.unapplied) < len(recs) {
		o.logSkipped()
	}
	recs = append(recs[:0], plan.unapplied...) // process may modify its argument
	if len(recs) > 0 {
		if err := process(tx.Tx, recs); err != nil {
			return false, o.undoEarlyCommit(ctx, tx.Tx, updates, err)
		}
	}
	err = plan.finish(ctx, tx.Tx)
	if errors.Is(err, errHandlerWasFirst) {
		return false, nil
	}
	if err == nil {
		err = tx.Commit()
	}
	if err == nil {
		o.cacheUpdates(updates, progress)
		return true, nil
	}
	tx.End(err)
	// The commit may have succeeded and only its response been lost. In that case the rows have
	// advanced.
	if advanced, refreshErr := o.refreshOffsets(ctx, updates); refreshErr == nil && advanced {
		return false, nil
	}
	return false, fmt.Errorf("sqloffsets: commit: %w", err)
}

// beginTransaction returns a transaction that has applied the updates. If it returns neither that nor
// an error, the cached rows were outdated.
func (o *Offsets) beginTransaction(ctx context.Context, updates []offsetUpdate) (*sqlconn.Tx, error) {
	begun := false
	tx, err := sqlconn.Begin(ctx, o.db, func(tx *sql.Tx) error {
		begun = true
		return o.applyUpdates(ctx, tx, updates)
	})
	if err == nil {
		return tx, nil
	}
	if !begun || sqlconn.IsWithoutPrimary(err) { // the rows of a former primary would seem to have moved back
		return nil, fmt.Errorf("sqloffsets: %w", err)
	}
	// Some databases report a conflict as an error. Reread the rows to find out whether it was one.
	advanced, refreshErr := o.refreshOffsets(ctx, updates)
	switch {
	case errors.Is(refreshErr, ErrMovedBack), refreshErr != nil && errors.Is(err, errNotUpdated):
		return nil, refreshErr
	case advanced:
		return nil, nil
	}
	return nil, fmt.Errorf("sqloffsets: %w", err)
}

// applyUpdates fails with errNotUpdated if a row does not have the expected offset.
func (o *Offsets) applyUpdates(ctx context.Context, tx *sql.Tx, updates []offsetUpdate) error {
	for _, u := range updates {
		updated, err := o.applyUpdate(ctx, tx, u)
		if !updated {
			return fmt.Errorf("offset of %v: %w", u.partition, cmp.Or(err, errNotUpdated))
		}
	}
	return nil
}

// cacheUpdates records committed updates in o.nextOffsets and o.progress.
func (o *Offsets) cacheUpdates(updates []offsetUpdate, progress map[stream]*progressUpdate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, u := range updates {
		o.nextOffsets[u.partition] = u.after
	}
	for _, u := range progress {
		o.progress[u.row] = u.after.encode()
	}
}

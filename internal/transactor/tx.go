package transactor

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

// A Tx is one transaction. Its exported methods are safe for concurrent use. The first failure of
// any of them dooms the transaction.
type Tx struct {
	t        *Transactor
	name     string
	identity txn.Identity
	ctx      context.Context // canceled with the first failure, which drops the unsent records
	cancel   context.CancelCauseFunc
	calls    sync.WaitGroup // the running calls of exported methods
	overrun  overrunWatch
	joins    deferredJoins
	stalls   stallWatch
	size     sizeLimit
	unmarked []partition.ID // see Transactor

	mu        sync.Mutex // guards the fields below until the calls have ended
	ended     bool
	touched   bool // a participant may have joined
	touchedAt time.Time
	positions []consume.Pinned

	lastRefusal atomic.Pointer[produce.Error] // of a record that was being retried when the transaction was canceled
}

func (t *Transactor) begin(ctx context.Context) *Tx {
	tx := &Tx{t: t, name: t.cfg.Init.Name, identity: t.identity, unmarked: t.unmarked}
	tx.ctx, tx.cancel = context.WithCancelCause(ctx)
	var wrote func(partition.ID)
	if t.defersJoins() {
		wrote = tx.deferJoin
	}
	t.cfg.Producer.BeginTransaction(tx.name, t.identity.ID, t.identity.Epoch, wrote)
	t.cfg.Cluster.running.Store(tx)
	return tx
}

// call runs do unless the transaction has ended or failed, and returns its first failure.
func (tx *Tx) call(do func()) error {
	tx.mu.Lock()
	if tx.ended {
		tx.mu.Unlock()
		return errEnded
	}
	tx.calls.Add(1)
	tx.mu.Unlock()
	defer tx.calls.Done()
	tx.overrun.noteProgress()
	if tx.ctx.Err() == nil {
		do()
	}
	err := context.Cause(tx.ctx)
	if err != nil {
		tx.overrun.sawFailure.Store(true)
		err = tx.explainTimeout(err) // samsa.Transactor.Do returns its function's error unchanged
	}
	return err
}

// fail dooms the transaction, unless err is nil.
func (tx *Tx) fail(err error) {
	switch {
	case err == nil:
	case tx.ctx.Err() != nil:
		if e, ok := errors.AsType[*produce.Error](err); ok && errors.As(e, new(partition.Code)) {
			tx.lastRefusal.Store(e)
		}
	case errors.Is(err, partition.TransactionAborted):
		tx.cancel(tx.t.errAbortedByCoordinator(classify(err)))
	default:
		tx.cancel(classify(err))
	}
}

// explainTimeout adds to a timeout why a request was still pending, such as a full disk. The result
// matches only what err does, because the abort settles the record's outcome.
func (tx *Tx) explainTimeout(err error) error {
	if !cluster.IsUnexplainedTimeout(err) {
		return err
	}
	if refusal := tx.lastRefusal.Load(); refusal != nil {
		code, _ := errors.AsType[partition.Code](refusal)
		return fmt.Errorf("%w; the last response for %s/%d was: %s", err, refusal.Topic, refusal.Partition, code.Error())
	}
	if cause := tx.describeStall(); cause != "" {
		return fmt.Errorf("%w; %s", err, cause)
	}
	return tx.t.cfg.Router.Explain(tx.ctx, err, cluster.OnCoordinator(tx.name))
}

// Send queues records. It blocks while the producer's buffer is full.
func (tx *Tx) Send(recs []produce.Record) error {
	return tx.send(recs, func(_, _ int, _ produce.RecordMetadata, err error) { tx.fail(err) })
}

// Store sends records and waits for them. If it returns nil, it has called stored for each run of n
// records that starts at recs[i].
func (tx *Tx) Store(recs []produce.Record, stored func(i, n int, first produce.RecordMetadata)) error {
	err := tx.send(recs, func(i, n int, first produce.RecordMetadata, err error) {
		if tx.fail(err); err == nil {
			stored(i, n, first)
		}
	})
	if err != nil {
		return err
	}
	return tx.call(tx.flush)
}

func (tx *Tx) send(recs []produce.Record, done func(i, n int, first produce.RecordMetadata, err error)) error {
	return tx.call(func() {
		tx.mu.Lock()
		if len(recs) > 0 {
			tx.touch()
		}
		tx.mu.Unlock()
		tx.t.cfg.Producer.SendMany(tx.ctx, recs, done)
	})
}

func (tx *Tx) touch() {
	if !tx.touched {
		tx.touched, tx.touchedAt = true, time.Now()
		if tx.t.rewindsConsumer() {
			tx.overrun.start(tx.t.timeout())
		}
	}
}

// Flush waits until all queued records are stored, and the coordinator has accepted their partitions.
func (tx *Tx) Flush() error {
	return tx.call(func() {
		tx.flush()
		tx.join()
	})
}

func (tx *Tx) flush() {
	_ = tx.t.cfg.Producer.Flush(tx.ctx) // it fails only with the transaction
}

// CommitAt adds positions to the transaction. A later one replaces an earlier one of its partition.
func (tx *Tx) CommitAt(positions []consume.Position) error {
	return tx.call(func() {
		if !tx.t.cfg.ManualOffsets {
			tx.fail(errNotManual)
			return
		}
		tx.mu.Lock()
		defer tx.mu.Unlock()
		for _, pos := range positions {
			pinned, err := tx.t.cfg.Offsets.Pin(pos)
			if tx.fail(err); err != nil {
				return
			}
			tx.positions = append(tx.positions, pinned)
		}
	})
}

// end rejects further calls, and waits for the running ones.
func (tx *Tx) end() {
	tx.mu.Lock()
	tx.ended = true
	tx.mu.Unlock()
	tx.calls.Wait()
}

// finish stores the records and the offsets, concurrently. If it returns nil, the transaction may
// be committed.
func (tx *Tx) finish() error {
	tx.end()
	var committing sync.WaitGroup
	if req := tx.prepareOffsets(); len(req.Partitions) > 0 && tx.ctx.Err() == nil {
		tx.touch()
		committing.Go(func() { tx.commitOffsets(req) })
	}
	tx.flush()
	committing.Wait()
	return context.Cause(tx.ctx)
}

func (tx *Tx) prepareOffsets() (req txn.CommitRequest) {
	var err error
	switch cfg := &tx.t.cfg; {
	case cfg.Offsets == nil:
	case cfg.ManualOffsets:
		req, err = cfg.Offsets.PreparePinned(tx.positions)
	default:
		req, err = cfg.Offsets.PrepareDelivered(tx.touched)
	}
	tx.fail(err)
	return req
}

func (tx *Tx) commitOffsets(req txn.CommitRequest) {
	req.Name, req.Producer, req.Add = tx.name, tx.identity, true
	err := tx.t.retry(tx.ctx, func(ctx context.Context) (partition.Code, error) {
		id := tx.t.cfg.Router.Transactions().CoordinatorPartition(req.Group)
		tx.beginRequest(id)
		resp, err := tx.t.cfg.Router.Transactions().CommitInTransaction(ctx, req)
		tx.endRequest(id, attemptCode(resp.Code, err), false)
		return resp.Code, err
	})
	if err != nil {
		tx.fail(fmt.Errorf("commit the offsets of group %q: %w", req.Group, err))
	}
}

// discard drops the unsent records, and waits until the producer holds none. Otherwise one could be
// sent as part of the next transaction.
func (tx *Tx) discard() {
	tx.cancel(errEnded)
	tx.end()
	tx.overrun.stop()
	_ = tx.t.cfg.Producer.Flush(context.Background()) // it cannot fail, and the records are canceled
	tx.joins.stop()
}

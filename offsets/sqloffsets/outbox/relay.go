package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/queues"
	"github.com/samsalog/samsa/partition/produce"
)

const (
	// Limits of one transaction, and so of the relay's memory. Its last row may exceed the bytes.
	maxBatchRows  = 1000
	maxBatchBytes = 4 << 20

	minPollInterval = time.Millisecond
)

// Relay publishes the outbox's records until ctx is done, and then returns nil. Run it in any number of
// processes: one is active, and the others stand by. Relay logs and retries all failures of the
// database and the cluster. It returns an error only if Config.Client is nil or has been closed.
//
// A row that cannot be published stays in the table, and holds back the later rows of its key, or of its
// topic if that is missing or not writable, or if 100 keys are held already. Relay logs an ERROR with the
// row's ID, goes on with the other rows, and tries again about every 30 s. Remove the cause, or delete
// the row. Relay also warns of any other outbox in the database that has rows and no relay.
//
// Relay creates the topic "<Name>.outbox-receipts" for the first rows that it publishes, with the highest
// MinISR of their topics. If the client may not, create it in advance, compacted and with one partition.
// The transactional ID begins with "<Name>.outbox-".
//
// The client needs [samsa.OpTransact] for that ID, and must be allowed to read and write the receipts.
// If later topics call for another MinISR, Relay logs a warning with the command that sets it.
func (o *Outbox) Relay(ctx context.Context) error {
	if o.cfg.Client == nil {
		return errors.New("outbox: Relay needs Config.Client")
	}
	defer o.reportLeftovers(ctx)
	defer o.readOnly.Store(nil)
	var watching sync.WaitGroup
	defer watching.Wait()
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(o.router().Context(), cancel)()
	watching.Go(func() { queues.Watch(running, o.db, o.cfg.Logger) })
	r := &relay{Outbox: o, lease: newLease(o), limit: maxBatchRows}
	for {
		err := r.runTerm(running)
		switch {
		case ctx.Err() != nil:
			return nil
		case running.Err() != nil || errors.Is(err, samsa.ErrClosed):
			return fmt.Errorf("outbox: relay: %w", samsa.ErrClosed)
		case errors.Is(err, errLeaseLost):
			o.cfg.Logger.Info("outbox relay stands by")
		default:
			o.cfg.Logger.Warn("outbox relay failed; retrying", "err", err)
		}
		// The pause is long enough for a standby to take over, which may have better connections.
		r.backoff = min(max(2*r.backoff, 3*o.cfg.Lease/renewalsPerLease/2), 2*o.cfg.Lease)
		sleep.For(running, r.backoff)
	}
}

// A relay is one call of [Outbox.Relay].
type relay struct {
	*Outbox
	lease   *lease
	held    holds
	limit   int           // rows in the next transaction; shrinks after a failure
	backoff time.Duration // zero after a success
	minISR  minISRCheck
	term
}

// A term is the state of a relay from its acquisition of the lease to its next failure.
type term struct {
	instance   string
	source     int64 // identifies the instance in the headers of records
	transactor *samsa.Transactor
	keeping    bool // published rows are kept

	metadataChanged <-chan struct{} // closed when an unattached relay should try again
	destination     destination     // zero until the relay is attached

	position   position  // of the cluster
	confirmed  time.Time // when the cluster last had that position
	behind     bool      // the cluster lacks kept rows
	nextExpiry time.Time

	plan    plan
	planRow []rowID // empty if there is none yet
}

// runTerm waits for the lease, and publishes until something fails. It leaves every doubt, such as the
// outcome of a commit, to the next term's takeover.
func (r *relay) runTerm(ctx context.Context) (err error) {
	r.term = term{}
	checking, stopChecking := context.WithTimeout(ctx, statementTimeout)
	r.settings.Check(checking, r.db, r.cfg.Logger)
	stopChecking()
	if r.instance, err = r.lease.acquire(ctx); err != nil {
		return fmt.Errorf("table samsa_outbox_relay, which CreateTables creates: %w", err)
	}
	defer r.lease.release(ctx)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	renewing.Go(func() { cancel(r.lease.keep(ctx)) })

	if r.transactor, err = r.newTransactor(); err != nil {
		return err
	}
	defer func() { _ = r.transactor.Close() }()
	if err = r.takeOver(ctx); err == nil {
		err = r.poll(ctx)
	}
	cancel(err)
	return context.Cause(ctx)
}

func (r *relay) newTransactor() (*samsa.Transactor, error) {
	producer := r.cfg.Producer
	producer.Partitioner = samsa.Manual // see route
	return r.cfg.Client.NewTransactor(samsa.TransactorConfig{
		ID: r.cfg.Name + ".outbox-" + r.instance, Client: fmt.Sprintf("outbox relay on %.200s", r.lease.holder), Producer: producer,
	})
}

// poll publishes rows until that fails. The pause between queries doubles while they find nothing. So a
// transaction that has called Add waits for at most about as long as it took to commit.
func (r *relay) poll(ctx context.Context) error {
	for pause := minPollInterval; ; {
		began := time.Now()
		idle, err := r.step(ctx)
		if err != nil {
			return err
		}
		if !idle {
			pause = minPollInterval
			continue
		}
		r.backoff = 0
		// A query that skips many held rows is slow, and must not keep the database busy.
		if !sleep.For(ctx, max(minPollInterval, time.Since(began))) {
			return ctx.Err()
		}
		select {
		case <-r.added:
			pause = minPollInterval
		case <-time.After(max(pause-minPollInterval, 1)): // positive, so that the timer always blocks
			pause = min(2*pause, r.cfg.PollInterval)
		case <-ctx.Done():
		}
	}
}

// step publishes at most one batch. The rows that the cluster has lost come before all others.
func (r *relay) step(ctx context.Context) (idle bool, err error) {
	if r.held.expired() {
		r.held, r.limit = holds{}, 1 // the oldest row is likely to fail again
	}
	switch {
	case !r.attached():
		return r.stepUnattached(ctx)
	case r.destination != r.currentDestination():
		return false, errClusterChanged
	case r.behind:
		return false, r.republish(ctx)
	}
	if err := r.expire(ctx); err != nil {
		return false, err
	}
	rows, err := r.selectRows(ctx, r.limit, &r.held)
	if err != nil || len(rows) == 0 {
		return true, err
	}
	return false, r.publish(ctx, rows)
}

// stepUnattached tries to attach if there are rows, or if the cluster's topics may have changed.
func (r *relay) stepUnattached(ctx context.Context) (idle bool, err error) {
	rows, err := r.selectRows(ctx, r.limit, &r.held)
	if err != nil {
		return false, err
	}
	select {
	case <-r.metadataChanged:
	default:
		if len(rows) == 0 {
			return true, nil
		}
	}
	if _, err := r.attach(ctx, rows); err != nil || r.attached() {
		return false, err
	}
	_, _, err = r.prepare(ctx, rows, 0) // holds and reports them, because their topics are missing
	return true, err
}

// publish publishes rows with their receipt, and retires them. If the cluster refuses one, publish
// holds it, or narrows the next batch to find it.
func (r *relay) publish(ctx context.Context, rows []row) error {
	r.adaptLimit(rows)
	batch := max(r.position.nextBatch(time.Now()), r.plan.batch+1)
	rows, recs, err := r.prepare(ctx, rows, batch)
	if err != nil || len(rows) == 0 {
		return err
	}
	if err := r.planBatch(ctx, rows, batch); err != nil {
		return err
	}
	r.checkMinISR(rows)
	ids := idsOf(rows)
	recs = append(recs, samsa.Record{Topic: r.receiptTopic(), Key: []byte(r.instance), Value: encodeReceipt(ids)})
	next := position{batch, ids[len(ids)-1].id}
	if err := r.commit(ctx, recs, next); err != nil {
		return r.handleFailure(rows, err)
	}
	if _, err := r.retireRows(ctx, ids, next.batch); err != nil {
		return err
	}
	r.backoff = 0
	return nil
}

// commit writes records and the cluster's new position in one transaction.
func (r *relay) commit(ctx context.Context, recs []samsa.Record, next position) error {
	if err := r.confirmPosition(ctx); err != nil {
		return err
	}
	if r.keeping {
		recs = append(recs, next.record(r.receiptTopic(), r.instance))
	}
	began := time.Now()
	if err := r.transactor.Do(ctx, func(tx *samsa.Tx) error { return tx.Send(recs...) }); err != nil {
		r.held.extend(time.Since(began))
		r.confirmed = time.Time{} // the transactor may renew its identity
		return err
	}
	r.position, r.confirmed = next, began
	return nil
}

// adaptLimit sets the size of the batch after rows, assuming that they will be published.
func (r *relay) adaptLimit(rows []row) {
	r.limit = min(2*r.limit, maxBatchRows)
	if n := len(rows); n < r.limit/2 && sizeOf(rows) >= maxBatchBytes { // the database has sent more rows in vain
		r.limit = 2 * n
	}
}

func sizeOf(rows []row) (bytes int) {
	for i := range rows {
		bytes += len(rows[i].data)
	}
	return bytes
}

// prepare returns the rows that may be published, and their records. It holds the others. batch is the number
// that new rows will get.
func (r *relay) prepare(ctx context.Context, rows []row, batch int64) (ready []row, recs []samsa.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Producer.DeliveryTimeout)
	defer cancel()
	ready, recs = make([]row, 0, len(rows)), make([]samsa.Record, 0, len(rows)+2) // and the receipt and the position
	turns := newRotation()
	for _, row := range rows {
		if r.held.covers(&row) {
			continue
		}
		rec, err := r.route(ctx, &row, batch, turns)
		switch {
		case err == nil:
			ready, recs = append(ready, row), append(recs, rec)
		case isRecordError(err) || matchesAny(err, topicErrors):
			err = r.hold(&row, err)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return ready, recs, nil
}

// handleFailure returns nil if a row is to blame for a failed transaction.
func (r *relay) handleFailure(rows []row, err error) error {
	r.limit = max(len(rows)/2, 1) // also helps if a slow link makes transactions time out
	refusal, ok := errors.AsType[*produce.Error](err)
	if !ok || errors.Is(err, samsa.ErrFenced) {
		return err
	}
	first := slices.IndexFunc(rows, func(row row) bool { return row.topic == refusal.Topic })
	switch {
	case first < 0: // the receipt has failed
		return err
	case matchesAny(err, topicErrors), isRecordError(err) && len(rows) == 1:
		return r.hold(&rows[first], err)
	case !isRecordError(err):
		return err
	}
	return nil
}

// hold reports and holds a row. It returns an error instead if the relay should wait for a restore.
func (r *relay) hold(row *row, cause error) error {
	if err := r.checkNotAwaited(row.topic, cause); err != nil {
		return err
	}
	scope := r.held.add(row, !isRecordError(cause))
	r.cfg.Logger.Error("outbox row cannot be published", "id", row.id, "topic", row.topic, "holds_back", scope, "err", cause,
		"remedy", "fix the cause, or delete the row from samsa_outbox")
	return nil
}

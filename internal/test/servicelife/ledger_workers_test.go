package servicelife

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

const callTimeout = 5 * time.Second

// retryDelays has one delay per retry. The last one takes a charge through the wait topic.
var retryDelays = []time.Duration{time.Second, longWait}

// startLedger starts the ledger's workers if the service's other workers are running. None has a
// logger of its own.
func (sim *simulation) startLedger() {
	if sim.workers == nil || sim.ledgerWorkers != nil {
		return
	}
	client := sim.client
	ctx, w := sim.newWorkers()
	sim.ledgerWorkers = w
	w.start(ctx, func() error { return withTransactor(ctx, client, chargeInBatches) })
	w.start(ctx, func() error {
		table, err := totals.OpenTable(ctx, client)
		if err != nil {
			return unlessStopped(ctx, err)
		}
		defer table.Close()
		return w.keepTotals(ctx, client, table)
	})
	w.start(ctx, func() error {
		cfg := handle.Config{Group: exportGroup, Topics: []string{payments.Name}, Attempts: 1, Workers: 1}
		return handle.RunBatch(ctx, client, cfg, w.export)
	})
}

func (sim *simulation) stopLedger() {
	if sim.ledgerWorkers != nil {
		sim.ledgerWorkers.stopAndWait()
		sim.ledgerWorkers = nil
	}
}

// suspendIdleLedger stops the ledger's workers until the next payment if they have no work, which saves
// the cost of their polls.
func (sim *simulation) suspendIdleLedger() {
	if sim.ledgerWorkers != nil && sim.remote != nil && sim.checkLedger() == nil {
		sim.logEvent("suspend the ledger")
		sim.stopLedger()
	}
}

// unlessStopped returns err, or nil if ctx is done.
func unlessStopped(ctx context.Context, err error) error {
	select {
	case <-ctx.Done():
		return nil
	default:
		return err
	}
}

func withTransactor(ctx context.Context, client *samsa.Client, loop func(context.Context, *samsa.Consumer, *samsa.Transactor) error) error {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: chargeGroup, Topics: []string{payments.Name}, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	transactor, err := client.NewTransactor(samsa.TransactorConfig{Consumer: consumer})
	if err != nil {
		return err
	}
	defer transactor.Close()
	return loop(ctx, consumer, transactor)
}

func chargeOf(rec samsa.Record) samsa.Record {
	return samsa.Record{Topic: charges.Name, Key: rec.Key, Value: rec.Value}
}

// chargeInBatches is the documented loop of a Transactor.
func chargeInBatches(ctx context.Context, consumer *samsa.Consumer, transactor *samsa.Transactor) error {
	aborted := make(map[int]bool)
	for {
		recs, err := consumer.Poll(ctx, 500)
		if err != nil {
			return unlessStopped(ctx, err)
		}
		err = transactor.Do(ctx, func(tx *samsa.Tx) (result error) {
			for _, rec := range recs {
				p, err := payments.Decode(rec.Value)
				if err := errors.Join(err, tx.Send(chargeOf(rec))); err != nil {
					return err
				}
				if p.Kind == aborting && !aborted[p.ID] {
					aborted[p.ID], result = true, errHandler
				}
			}
			time.Sleep(500 * time.Millisecond) // crashes and backups meet an open transaction
			return result
		})
		if err != nil && !errors.Is(err, errHandler) && !errors.Is(err, samsa.ErrAborted) && !errors.Is(err, samsa.ErrOutcomeUnknown) {
			return unlessStopped(ctx, err)
		}
	}
}

// keepTotals runs a member of the group that adds charges to totals.
func (m *model) keepTotals(ctx context.Context, client *samsa.Client, table *samsa.Table[total]) error {
	cfg := handle.Config{Group: totalGroup, Attempts: len(retryDelays) + 1, Backoff: m.retryDelay, Timeout: callTimeout}
	return handle.RunTyped(ctx, client, cfg, charges, func(ctx context.Context, p payment) error {
		if err := addToTotal(ctx, table, p); err != nil {
			return handle.Later(time.Second, nil) // an outage of the cluster must not use up the attempts
		}
		return m.callBank(ctx, p) // a failure must discard the new total
	})
}

func addToTotal(ctx context.Context, table *samsa.Table[total], p payment) error {
	if err := table.Sync(ctx); err != nil {
		return err
	}
	old, _, err := table.Get(p.Account)
	if err != nil {
		return err
	}
	rec, err := totals.Record([]byte(p.Account), old.plus(p))
	if err != nil {
		return err
	}
	return handle.Send(ctx, rec)
}

// callBank is the part of a handler call that depends on the payment's kind.
func (m *model) callBank(ctx context.Context, p payment) error {
	var busy bool
	m.withLock(func() {
		m.ledger.expectWorkAfter(0)
		busy = time.Now().Before(m.ledger.busyUntil)
	})
	switch _, attempt := handle.Current(ctx); {
	case p.Kind == declined, p.Kind == retried && attempt <= len(retryDelays):
		return errHandler
	case p.Kind == hanging && attempt == 1:
		select {
		case <-ctx.Done():
		case <-time.After(callTimeout + time.Second):
			m.withLock(func() { m.recordViolation("callbacks", "the call for payment %v outlasts its Timeout", p) })
		}
		return errHandler
	case p.Kind == lengthy && busy:
		time.Sleep(time.Second)
	}
	return nil
}

func (m *model) retryDelay(attempt int) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if attempt > len(retryDelays) {
		m.recordViolation("callbacks", "Backoff was called after attempt %d, which no retry follows", attempt)
		return 0
	}
	m.ledger.expectWorkAfter(retryDelays[attempt-1])
	return retryDelays[attempt-1]
}

// export writes a batch of payments to the database in one SQL transaction.
func (m *model) export(_ context.Context, recs []samsa.Record) error {
	rows, results := make([]payment, len(recs)), make(handle.Results, len(recs))
	for i, rec := range recs {
		rows[i], results[i] = payments.Decode(rec.Value)
	}
	return errors.Join(results, m.commitRows(rows))
}

func (m *model) commitRows(rows []payment) error {
	for _, p := range rows {
		if p.Kind == unexportable {
			return errHandler
		}
	}
	m.withLock(func() {
		for _, p := range rows {
			m.ledger.exported[p.ID] = true
		}
	})
	return nil
}

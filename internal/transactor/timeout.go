package transactor

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// maxRecordTimeouts is how often a single record may time out before the error becomes permanent.
const maxRecordTimeouts = 5

// An overrunWatch distinguishes a transaction whose function is too slow from one that times out
// while it waits for the cluster. The function is too slow if it still makes progress near the
// timeout. A timer saves reading the clock for each record.
type overrunWatch struct {
	timer      *time.Timer
	late       atomic.Bool
	sawFailure atomic.Bool // a call has returned an error, which it may have waited for
	overran    atomic.Bool
}

func (w *overrunWatch) start(timeout time.Duration) {
	w.timer = time.AfterFunc(timeout-timeout/10, func() { w.late.Store(true) }) // the commit needs time too
}

func (w *overrunWatch) stop() {
	if w.timer != nil {
		w.timer.Stop()
	}
}

// noteProgress is called when the function calls its Tx, and when it returns.
func (w *overrunWatch) noteProgress() {
	if w.late.Load() && !w.sawFailure.Load() {
		w.overran.Store(true)
	}
}

// adaptPolls keeps the consumer's polls small enough for a transaction to finish in time. It returns
// err, the transaction's result, or a permanent error if even a single record keeps timing out.
func (t *Transactor) adaptPolls(tx *Tx, err error) error {
	switch took := time.Since(tx.touchedAt); {
	case !t.rewindsConsumer() || !tx.touched:
	case err == nil && took < t.timeout()/4:
		t.cfg.Offsets.GrowPolls()
	case errors.Is(err, ErrAborted) && took >= t.timeout():
		t.cfg.Offsets.ShrinkPolls()
		if !tx.overrun.overran.Load() {
			break
		}
		record, attempts := t.cfg.Offsets.CountTimeout()
		if attempts >= maxRecordTimeouts {
			return fmt.Errorf("the transaction for the record in %s has taken longer than TransactorConfig.Timeout (%v) %d times, most recently %v; "+
				"raise the timeout, or do the slow work before the first Send", record, t.timeout(), attempts, took.Round(time.Millisecond))
		}
	}
	return err
}

package transactor

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
)

// trustedAfterBatches is the number of batches in a row after which a call site is known to process
// a whole batch in one transaction, unless it is larger than all of those: the loop may work in chunks.
const trustedAfterBatches = 10

var errDoPerRecord = errors.New("Do was called in a loop over the records of one Poll, but the first Do commits them all, so a failure would lose the rest; " +
	"write `for rec, err := range consumer.Records(ctx) { transactor.Do(...) }`, or loop over the polled records inside one Do")

// A CallSite identifies a call of Do in the application, by its stack and the code of its function.
type CallSite struct {
	stack [32]uintptr
	fn    uintptr
}

// CallSiteOf returns the site of the running call, whose argument is the function fn.
func CallSiteOf(fn any) CallSite {
	site := CallSite{fn: reflect.ValueOf(fn).Pointer()}
	runtime.Callers(2, site.stack[:])
	return site
}

// A loopCheck detects a loop that calls Do for each record of a Poll. A second Do without a read is
// no evidence, because a correct program may write a summary or a heartbeat after a batch. Only the
// call site distinguishes the two: the loop repeats the very call that has committed the batch.
type loopCheck struct {
	batch        int      // the latest committed one; see consume.TransactionalOffsets.Batch
	site         CallSite // that committed it
	wholeBatches int      // earlier batches in a row that site has committed without a repetition
	size         int      // of batch
	largestWhole int      // size of the largest of those earlier batches
}

// repeats reports whether a call of Do during the given batch is a later iteration of such a loop.
func (l *loopCheck) repeats(batch int, site CallSite) bool {
	trusted := l.wholeBatches >= trustedAfterBatches && l.size <= l.largestWhole
	return batch != 0 && batch == l.batch && site == l.site && !trusted
}

// committed records a transaction that has committed during the given batch.
func (l *loopCheck) committed(batch, size int, site CallSite) {
	switch {
	case l.repeats(batch, site):
		l.wholeBatches = 0
	case batch == 0 || batch == l.batch:
	case site == l.site:
		l.largestWhole = max(l.largestWhole, l.size)
		l.batch, l.size = batch, size
		l.wholeBatches++
	default:
		*l = loopCheck{batch: batch, size: size, site: site}
	}
}

// runChecked is like run, but refuses a loop that calls Do for each record of a Poll, and takes back
// the commit of the records that the loop has not reached. A repetition that succeeds without output
// is allowed, because a periodic flush may find nothing to do.
func (t *Transactor) runChecked(ctx context.Context, site CallSite, fn func(*Tx) error) (err error) {
	if !t.rewindsConsumer() {
		return t.run(ctx, fn)
	}
	batch, size := t.cfg.Offsets.Batch()
	repeats := t.loop.repeats(batch, site)
	sameBatch := func() bool { // fn may read or seek
		current, _ := t.cfg.Offsets.Batch()
		return current == batch
	}
	var fnErr error
	committed := false
	refuse := repeats // also if fn panics, or is not called
	defer func() {
		switch {
		case !sameBatch():
		case refuse:
			err = t.uncommitBatch(ctx, fnErr)
		case committed:
			t.loop.committed(batch, size, site)
		}
	}()
	err = t.run(ctx, func(tx *Tx) error {
		fnErr = fn(tx)
		if fnErr != nil || !repeats {
			return fnErr
		}
		tx.end()
		refuse = tx.touched && sameBatch()
		if refuse {
			return errDoPerRecord
		}
		return nil
	})
	committed = err == nil
	return err
}

// uncommitBatch returns the error for a refused loop. That wraps no other error, because the
// application must not take it for a transient one.
func (t *Transactor) uncommitBatch(ctx context.Context, fnErr error) error {
	t.loop = loopCheck{}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.cfg.RetryTimeout)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	positions, err := t.cfg.Offsets.UncommitBatch(ctx)
	detail := "Only the first polled record stays committed, and the group continues in " + positions
	if err != nil {
		detail = fmt.Sprintf("To process the rest, reset the group to %s, which failed here: %v", positions, err)
	}
	if fnErr != nil {
		detail += fmt.Sprintf(". The function returned: %v", fnErr)
	}
	return fmt.Errorf("%w. %s", errDoPerRecord, detail)
}

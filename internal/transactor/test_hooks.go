package transactor

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

// interceptCommit makes a transaction's first attempt to commit, subject to the faults that a test has
// armed.
func (t *Transactor) interceptCommit(ctx context.Context) error {
	hooks := t.cfg.Router.TestHooks()
	if hooks == nil {
		return t.commit(ctx)
	}
	fault, triggered := hooks.Take(testhook.Target{Transaction: true})
	end, stored := func(bool) {}, false
	if observer := t.cfg.Router.TestObserver(); observer != nil && !triggered {
		var injected *testhook.Fault
		if injected, end = observer.BeginWrite(testhook.Write{Transaction: true}); injected != nil {
			fault, triggered = *injected, true
		}
	}
	defer func() { end(stored) }()
	switch {
	case !triggered:
		err := t.commit(ctx)
		stored = err == nil
		return err
	case !fault.Unknown:
		return classify(fmt.Errorf("commit: %w", testhook.ErrInjected))
	}
	req := t.endRequest(fault.Stored)
	err := t.retry(ctx, func(ctx context.Context) (partition.Code, error) { // the outcome is unknown either way
		resp, err := t.cfg.Router.Transactions().EndTransaction(ctx, req)
		return resp.Code, err
	})
	t.inDoubt, stored = true, fault.Stored && err == nil
	return fmt.Errorf("commit: %w: %w", produce.ErrOutcomeUnknown, testhook.ErrInjected)
}

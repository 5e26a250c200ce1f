package transactor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/transport"
)

// retry calls attempt until it returns a code that is not retriable, ctx ends, or RetryTimeout has
// passed.
func (t *Transactor) retry(ctx context.Context, attempt cluster.Attempt) error {
	policy := cluster.RetryPolicy{
		Timeout:        t.cfg.RetryTimeout,
		AttemptTimeout: 3 * time.Second,
		MinBackoff:     5 * time.Millisecond,
		MaxBackoff:     250 * time.Millisecond,
		FullBackoff:    true,
		Terminal:       []error{partition.ReplicaDamaged},
	}
	last, stopped := t.cfg.Router.RetryCoordinator(ctx, policy, attempt)
	switch stopped {
	case nil:
		return last
	case cluster.ErrClosed:
		return stopped
	}
	return fmt.Errorf("%w: %w", stopped, last)
}

// endRequest returns the request that ends the latest transaction.
func (t *Transactor) endRequest(commit bool) txn.EndRequest {
	return txn.EndRequest{
		Name: t.cfg.Init.Name, Producer: t.identity, Commit: commit, Bump: true, AwaitMarkers: true, UntilReadable: true, Unjoined: t.written,
	}
}

// commit asks for the transaction to be committed, or repeats that request, and returns the outcome.
func (t *Transactor) commit(ctx context.Context) error {
	req := t.endRequest(true)
	var resp txn.EndResponse
	err := t.retry(ctx, func(ctx context.Context) (_ partition.Code, err error) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		resp, err = t.cfg.Router.Transactions().EndTransaction(ctx, req)
		if err != nil && resp.Code != partition.Denied && !errors.Is(err, transport.ErrRefused) || resp.Code == partition.NotCoordinator || resp.Code.OutcomeUnknown() {
			t.inDoubt = true
		}
		return resp.Code, err
	})
	if !t.applyEndResponse(resp, err) {
		if t.commitErr = err; t.inDoubt {
			return fmt.Errorf("commit: %w: %w", produce.ErrOutcomeUnknown, err)
		}
		return classify(fmt.Errorf("commit: %w", err))
	}
	forgotten := t.inDoubt && resp.Verdict == txn.Unknown && resp.Code != partition.TransactionAborted
	t.inDoubt = false
	switch {
	case err == nil || resp.Verdict == txn.Committed:
		if t.cfg.Offsets != nil {
			t.cfg.Offsets.Committed()
		}
		return nil
	case forgotten:
		return fmt.Errorf("commit: %w, and the coordinator no longer knows it: %w", produce.ErrOutcomeUnknown, err)
	case resp.Code == partition.TransactionAborted:
		return t.errAbortedByCoordinator(abortedError{err})
	}
	return classify(fmt.Errorf("commit: %w", err))
}

// applyEndResponse updates the identity, and reports whether the response has ended the transaction.
func (t *Transactor) applyEndResponse(resp txn.EndResponse, err error) bool {
	switch {
	case err == nil, errors.Is(err, partition.TransactionAborted) && resp.Producer != txn.Identity{}:
		t.adopt(resp.Producer, resp.MayDefer)
	case errors.Is(err, partition.FencedProducer):
		t.fenced = true
	case errors.Is(err, partition.TransactionAborted), errors.Is(err, partition.UnknownTransaction), errors.Is(err, partition.InvalidTransactionState):
		t.needsInit = true
	default:
		return false
	}
	return true
}

// abort ends a transaction whose commit has never been requested. Because readers are waiting, the
// request goes on in the background after ctx has ended, until the client is closed.
func (t *Transactor) abort(ctx context.Context) {
	req := t.endRequest(false)
	var resp txn.EndResponse
	result := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.cfg.Router.Context(), abortTimeout)
		defer cancel()
		var err error
		resp, err = t.requestAbort(ctx, req)
		result <- err
	}()
	t.needsInit = true // unless the response has an identity
	ended := ctx.Done()
	var graceOver <-chan time.Time
	for {
		select {
		case err := <-result:
			t.applyEndResponse(resp, err)
			return
		case <-ended:
			ended, graceOver = nil, time.After(abortGrace)
		case <-graceOver:
			return
		}
	}
}

// requestAbort retries an End that aborts. It may be called from any goroutine.
func (t *Transactor) requestAbort(ctx context.Context, req txn.EndRequest) (resp txn.EndResponse, _ error) {
	err := t.retry(ctx, func(ctx context.Context) (_ partition.Code, err error) {
		resp, err = t.cfg.Router.Transactions().EndTransaction(ctx, req)
		if len(req.Unjoined) > 0 && refusesParticipants(resp.Code) {
			req.Unjoined = nil // their leaders abort the orphans once the epoch has risen
			resp, err = t.cfg.Router.Transactions().EndTransaction(ctx, req)
		}
		return resp.Code, err
	})
	return resp, err
}

// refusesParticipants reports whether an End may have failed only because of the participants that it names.
func refusesParticipants(code partition.Code) bool {
	return code == partition.Denied || code == partition.Malformed || code == partition.TransactionCompleting || code.Is(partition.LimitExceeded)
}

// errAbortedByCoordinator explains an error that matches partition.TransactionAborted.
func (t *Transactor) errAbortedByCoordinator(err error) error {
	if tx := t.cfg.Cluster.running.Load(); tx != nil {
		if reason := tx.stalls.abortReason(); reason != nil {
			return abortedError{fmt.Errorf("%w: %w", reason, withoutAborted(err))}
		}
	}
	if t.ownedByMember {
		return abortedError{fmt.Errorf("it took longer than %v, its member was removed, its broker was fenced, an operator has aborted it, or %s: %w",
			t.timeout(), errBehindMarkers.Error(), withoutAborted(err))}
	}
	return abortedError{fmt.Errorf("it took longer than TransactorConfig.Timeout (%v), an operator has aborted it, or %s: %w",
		t.timeout(), errBehindMarkers.Error(), withoutAborted(err))}
}

package handle

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/service/internal/denial"
)

// A missing permission is no fault of the record, so a call that fails with a denial uses up no attempt. It also
// pauses the member, or every record of the backlog would be tried in vain. The record waits longer than the
// member, so that records which do not need the permission get their turn.

const (
	deniedRecordDelay = 25 * time.Second
	denialLogInterval = 10 * time.Minute
)

// A denialPause is the part of an outbox that holds back handlers after a denial. The monitor guards it.
type denialPause struct {
	cause    error // the latest denial
	deniedAt time.Time
	resume   *time.Timer // not nil while no handler may start
	log      loglimit.Limiter
}

// recentDenial returns the latest denial, unless its record has had time to succeed. It requires the monitor.
func (o *outbox) recentDenial() error {
	if time.Since(o.denial.deniedAt) > deniedRecordDelay+pauseRetryDelay {
		return nil
	}
	return o.denial.cause
}

// pauseForDenial keeps handlers from starting for a while. It acquires the monitor.
func (o *outbox) pauseForDenial(err error) {
	if o.denial.log.Allow(denialLogInterval) {
		o.cfg.Logger.Error("handlers are paused", "group", o.cfg.Group, "error", err,
			"remedy", "grant the permission that the error names; the handlers then continue by themselves")
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.denial.cause, o.denial.deniedAt = err, time.Now()
	o.tickers.diagnosticsChanged()
	if o.denial.resume != nil {
		return
	}
	o.denial.resume = time.AfterFunc(pauseRetryDelay, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.denial.resume = nil
		o.dispatcher.dispatch(time.Now())
	})
}

// withDenialsPostponed returns handlers whose denials postpone their records, and pause the member.
func (h handlers) withDenialsPostponed() handlers {
	single, batch := h.single, h.batch
	h.single = func(ctx context.Context, rec samsa.Record) error { return postponeDenial(ctx, single(ctx, rec)) }
	if batch == nil {
		return h
	}
	h.batch = func(ctx context.Context, recs []samsa.Record) error {
		err := batch(ctx, recs)
		if err == nil {
			return nil
		}
		results, _ := splitResults(err, len(recs))
		if !slices.ContainsFunc(results, isRetriableDenial) {
			return err
		}
		results = slices.Clone(results) // they may be the handler's own
		for i := range results {
			results[i] = postponeDenial(ctx, results[i])
		}
		return results
	}
	return h
}

// isRetriableDenial is false if the handler has chosen a dead letter.
func isRetriableDenial(err error) bool {
	if err == nil {
		return false
	}
	_, permanent := errors.AsType[*permanentError](err)
	return !permanent && denial.Is(err)
}

// postponeDenial converts the error of the call that ctx belongs to.
func postponeDenial(ctx context.Context, err error) error {
	if !isRetriableDenial(err) {
		return err
	}
	call, _ := ctx.Value(attemptContextKey{}).(*attemptContext)
	err = call.committer.grants().Explain(err)
	call.committer.outbox.pauseForDenial(err)
	if _, postponed := errors.AsType[*postponedError](err); postponed {
		return err
	}
	return Later(deniedRecordDelay, err)
}

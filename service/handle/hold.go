package handle

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/partition/notbefore"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// A record is held if its failure is probably not its own fault: its attempt does not count, and is
// repeated until an outage or a deploy has ended. A mismatch is the failure of a well-formed record that
// another build may be able to handle.

const (
	defaultDeployWait = time.Hour       // applies without Config.MaxOutage
	joinGrace         = 3 * time.Second // a new instance may send records before its handlers have joined
	rejoinGrace       = time.Minute     // a member with another type may be restarting

	minMismatchDelay       = time.Second
	maxMismatchDelay       = 30 * time.Second     // also how long a member that can decode a record may leave it waiting
	mismatchDelayPerRecord = 2 * time.Millisecond // spreads the attempts of a large backlog
	maxBacklogDelay        = 5 * time.Minute

	minOutageDelay = 10 * time.Second // between the repeats of a last attempt
	maxClockSkew   = time.Minute      // of a record's sender
)

// holdIfNeeded turns a failure into a postponement if the record is held. exhausted says whether it has no
// attempts left. The caller must not hold the monitor.
func (w *workers) holdIfNeeded(s *partitionState, it *window.Item, res attemptResult, exhausted bool) attemptResult {
	switch {
	case res.postponed:
	case res.decodeErr != nil && res.deadLetterReason == ReasonDecode && w.skipsNoEvent(it):
		res.deadLetterReason = ""
	case res.isMismatch(it):
		return w.holdForDeploy(s, it, res)
	case w.cfg.MaxOutage > 0 && res.deadLetterReason == "":
		return w.holdForOutage(s, it, res, exhausted && !res.sharedWithBatch)
	}
	return res
}

func (w *workers) holdForDeploy(s *partitionState, it *window.Item, res attemptResult) attemptResult {
	limit, expectsDeploy := w.cfg.MaxOutage, true
	switch {
	case limit > 0:
	case w.mayBeInDeploy(s, it):
		limit = defaultDeployWait
	case res.deadLetterReason != "":
		limit, expectsDeploy = joinGrace, false
	default: // the retries last until a new member has joined
		return res
	}
	w.mu.Lock()
	now := time.Now()
	since, open := s.window.MismatchStart(now), s.window.Status().Open
	w.mu.Unlock()
	waited := now.Sub(waitStart(&it.Record, since, now))
	if waited >= limit {
		return res
	}
	res = res.heldFor(min(mismatchDelay(waited, open), limit-max(waited, 0)), limit, "a build that can handle the record")
	res.reportable = expectsDeploy
	if res.sharedWithBatch { // only an attempt alone shows which records fit
		it.Unbatched, res.retryDelay, res.reportable = true, 0, false
	}
	return res
}

// mayBeInDeploy reports whether the group has a member with another type, or may be about to have one again.
// That member may be the partition's previous owner, or this one may have restarted while records waited.
func (w *workers) mayBeInDeploy(s *partitionState, it *window.Item) bool {
	w.mu.Lock()
	inherited := s.window.InheritsMismatch()
	w.mu.Unlock()
	rebalanced := s.takenOverAt.Sub(w.joinedAt) > joinGrace
	return w.peers.differ(w.member, it.Record.Topic) || (rebalanced || inherited) && time.Since(s.takenOverAt) < rejoinGrace
}

// mismatchDelay returns the delay after a mismatch, given the number of the partition's open records.
func mismatchDelay(waited time.Duration, open int) time.Duration {
	return max(min(max(waited/8, minMismatchDelay), maxMismatchDelay), min(time.Duration(open)*mismatchDelayPerRecord, maxBacklogDelay))
}

// holdForOutage holds a record after its last attempt, unless another one of its route has succeeded
// since the attempt before, and there is no sign of an outage that comes and goes.
func (w *workers) holdForOutage(s *partitionState, it *window.Item, res attemptResult, isLast bool) attemptResult {
	var previousDelay time.Duration
	if isLast && it.Attempt > 1 {
		previousDelay = w.backoff.delay(it.Attempt - 1)
	}
	delay := max(previousDelay, minOutageDelay)

	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	evidence := w.outages.of(it.Route)
	since := s.window.OutageStart(it.Route, now, evidence.lastSuccessAt)
	if it.Held {
		previousDelay = delay
	}
	isRetry := it.Held || it.Attempt > 1
	if !isRetry {
		evidence.lastFirstFailureAt = now
	}
	othersSucceed := isRetry && evidence.worksSince(it.StartedAt().Add(-previousDelay))
	it.Held = isLast && !othersSucceed && now.Sub(waitStart(&it.Record, since, now)) < w.cfg.MaxOutage
	if !it.Held {
		return res
	}
	return res.heldFor(delay, w.cfg.MaxOutage, "an outage to end")
}

// recordSuccess stores the evidence for holdForOutage. The caller must hold the monitor.
func (w *workers) recordSuccess(it *window.Item, now time.Time) {
	if w.cfg.MaxOutage == 0 {
		return
	}
	isRecovery := it.Held || it.Attempt > max(w.cfg.Attempts/2, 1)
	w.outages.of(it.Route).recordSuccess(now, isRecovery)
	w.outages.of(diagnostics.AnyRoute).recordSuccess(now, isRecovery)
}

// waitStart returns when a record began to wait, given when its partition did.
func waitStart(rec *samsa.Record, partitionStart, now time.Time) time.Time {
	start := partitionStart
	due, _ := notbefore.Parse(rec.Headers) // a record with a malformed header is never held
	for _, t := range []time.Time{rec.Time, due} {
		if t.Before(now.Add(maxClockSkew)) {
			start = times.Later(start, t)
		}
	}
	return start
}

// heldFor returns the result as a postponement, whose error explains the wait.
func (res attemptResult) heldFor(delay, limit time.Duration, event string) attemptResult {
	res.postponed, res.deadLetterReason, res.retryDelay = true, "", delay
	res.errText = truncatedErrorText(fmt.Errorf("%s%v for %s: %s", diagnostics.HeldPrefix, limit, event, res.errText))
	return res
}

// isMismatch reports whether the attempt failed because the handler has no route or no fitting type for a
// well-formed record, for the stored value of its key, or for another record of its batch.
func (res *attemptResult) isMismatch(it *window.Item) bool {
	e := res.decodeErr
	names := func(rec *samsa.Record) bool {
		return e.Topic == rec.Topic && e.Partition == rec.Partition && e.Offset == rec.Offset
	}
	switch {
	case e == nil:
		return res.noRoute
	case names(&it.Record):
		return !isMalformed(&it.Record, e.Err)
	case res.state != nil && names(&res.state.record):
		return !isMalformed(&res.state.record, e.Err)
	}
	return res.sharedWithBatch && !isMalformed(&samsa.Record{}, e.Err)
}

// isMalformed reports whether no type could decode a record, given the error of one. For encodings other
// than JSON, only a truncated value is known to be malformed.
func isMalformed(rec *samsa.Record, err error) bool {
	if isNetworkError(err) { // for example, of a schema registry
		return false
	}
	_, isSyntaxError := errors.AsType[*json.SyntaxError](err)
	isTruncated := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	claimsJSON := slices.ContainsFunc(rec.Headers, func(h samsa.Header) bool {
		return strings.EqualFold(h.Key, "content-type") && isJSON(string(h.Value))
	})
	return (isSyntaxError || isTruncated || claimsJSON) && !json.Valid(rec.Value)
}

// isNetworkError does not rely on [net.Error], which the errors for a malformed address or URL implement too.
func isNetworkError(err error) bool {
	if request, ok := errors.AsType[*url.Error](err); ok && request.Op != "parse" {
		return true
	}
	_, failedCall := errors.AsType[*net.OpError](err)
	_, failedLookup := errors.AsType[*net.DNSError](err)
	return failedCall || failedLookup
}

func isJSON(contentType string) bool {
	mediaType, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	mediaType = strings.TrimSpace(mediaType)
	return mediaType == "application/json" || strings.HasSuffix(mediaType, "+json")
}

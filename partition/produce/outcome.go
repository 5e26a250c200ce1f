package produce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	firstBackoff = 5 * time.Millisecond
	maxBackoff   = 250 * time.Millisecond
)

// An outcome is the final result of one batch.
type outcome struct {
	first log.Offset
	epoch log.Epoch
	err   *Error // nil if the batch was written at offset first
}

// A retryState summarizes the attempts made for one batch so far.
type retryState struct {
	attempted   bool  // at least one attempt was made
	bytesShared bool  // an attempt got no response, so a transport may still use the bytes
	lastErr     error // error of the last attempt
}

// recordAttempt updates the state with the result of one attempt.
func (t *retryState) recordAttempt(resp partition.ProduceResponse, err error) {
	switch {
	case errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded):
		t.lastErr = errNoResponse
	case err != nil:
		t.lastErr = err
	default:
		t.lastErr = resp.Code.Err()
	}
	t.attempted, t.bytesShared = true, t.bytesShared || err != nil
}

// failedOutcome returns the outcome of a batch that is abandoned for the given reason. If reason is
// nil, the batch failed with the error of its last attempt.
func (q *queue) failedOutcome(b *batch, reason error) outcome {
	err, last := reason, b.retry.lastErr
	switch {
	case reason == nil:
		err = last
	case last != nil:
		err = fmt.Errorf("%w: %w", reason, last)
	}
	return outcome{err: &Error{Topic: q.topic.name, Partition: q.id.Partition, Unknown: b.flight.InDoubt(), Err: err}}
}

// withCause returns an error like e that also matches reason.
func (e *Error) withCause(reason error) *Error {
	if errors.Is(e.Err, reason) {
		return e
	}
	return &Error{Topic: e.Topic, Partition: e.Partition, Unknown: e.Unknown, Err: fmt.Errorf("%w: %w", reason, e.Err)}
}

package transactor

import (
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

// Errors that package samsa exports or translates.
var (
	ErrAborted       = errors.New("transaction aborted")
	ErrFenced  error = partition.FencedProducer
	ErrInUse         = errors.New("the Transactor is already running a transaction: do not nest Do, and give each goroutine its own Transactor")
)

var (
	errClosed    = fmt.Errorf("%w: this transactor was closed", cluster.ErrClosed)
	errEnded     = fmt.Errorf("%w: the transaction has ended; use a Tx only until the function passed to Do returns", cluster.ErrClosed)
	errPanicked  = errors.New("the function passed to Do did not return")
	errNotManual = errors.New("CommitAt needs TransactorConfig.Consumer and TransactorConfig.ManualOffsets")

	errBehindMarkers = errors.New("an unavailable partition has held up the previous transaction")
)

// An abortedError is the failure of a transaction that may succeed if it is run again.
type abortedError struct{ cause error }

func (e abortedError) Error() string   { return ErrAborted.Error() + ": " + e.cause.Error() }
func (e abortedError) Unwrap() []error { return []error{ErrAborted, e.cause} }

// transientCauses are the failures that a repetition of the transaction can overcome.
var transientCauses = []error{
	produce.ErrTimeout, consume.ErrNotAssigned, testhook.ErrInjected,
	partition.TransactionAborted, partition.InvalidTransactionState, partition.UnknownTransaction,
	partition.OutOfSequence, partition.UnknownProducer, partition.StaleProducer, partition.StaleMember, partition.UnknownMember,
}

// classify makes the cause of a failed transaction match [ErrAborted] if it is transient. A caller
// that retries on ErrAborted must not loop forever on a record that is too large.
func classify(err error) error {
	if e, ok := errors.AsType[*produce.Error](err); ok && e.Unknown { // the abort settles the outcome
		err = &produce.Error{Topic: e.Topic, Partition: e.Partition, Err: e.Err}
	}
	switch {
	case errors.Is(err, produce.ErrClosed), errors.Is(err, consume.ErrClosed):
		return fmt.Errorf("%w: %w", cluster.ErrClosed, err)
	case errors.Is(err, partition.TopicDeleted): // it may exist again
		return abortedError{err}
	case errors.Is(err, partition.UnknownTopic), errors.Is(err, partition.UnknownPartition):
	case slices.ContainsFunc(transientCauses, func(cause error) bool { return errors.Is(err, cause) }):
		return abortedError{err}
	}
	return err
}

// withoutAborted returns the cause of an error that matches [ErrAborted], and any other error as it is.
func withoutAborted(err error) error {
	if e, ok := errors.AsType[abortedError](err); ok {
		return e.cause
	}
	return err
}

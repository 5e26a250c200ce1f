package produce

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/partition"
)

// Errors that a caller can test for with [errors.Is].
var (
	// ErrOutcomeUnknown means that the batch was sent but no final response arrived. The record may
	// be in the log, or may still be written. Any other error means that it is not in the log.
	ErrOutcomeUnknown = errors.New("outcome unknown")

	// ErrTimeout means that the delivery timeout expired.
	ErrTimeout = errors.New("delivery timeout passed")

	// ErrClosed means that the producer is closed.
	ErrClosed = errors.New("producer is closed")

	// ErrTooLarge means that the record exceeds the topic's batch size limit or the producer's
	// buffer.
	ErrTooLarge = errors.New("record too large")

	// ErrNotSent is returned by a [Cluster] if an attempt certainly reached no broker.
	ErrNotSent = errors.New("not sent")

	// errNoResponse replaces the context error of an attempt that was cut short, so that it is not
	// mistaken for the end of a caller's context.
	errNoResponse = errors.New("no answer")
)

// An Error describes why a record was not acknowledged. It matches ErrOutcomeUnknown if and only if
// Unknown is set.
type Error struct {
	Topic     string
	Partition partition.PartitionID
	Unknown   bool  // an attempt was made that may have succeeded
	Err       error // why the producer gave up, and the error of the last attempt
}

func (e *Error) Error() string {
	if e.Unknown {
		return fmt.Sprintf("send to %.300s/%d: %v: %v", e.Topic, e.Partition, ErrOutcomeUnknown, e.Err)
	}
	return fmt.Sprintf("send to %.300s/%d: %v", e.Topic, e.Partition, e.Err)
}

// Is matches [ErrOutcomeUnknown] if e.Unknown is set, and [ErrTooLarge] if a broker rejected the
// batch for its size.
func (e *Error) Is(target error) bool {
	return e.Unknown && target == ErrOutcomeUnknown || target == ErrTooLarge && errors.Is(e.Err, partition.BatchTooLarge)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

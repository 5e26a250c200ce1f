package consume

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

// Errors that callers can test for with [errors.Is].
var (
	// ErrInUse means that another loop or Poll is running.
	ErrInUse = errors.New("another loop or Poll of this consumer runs; end it first")

	// ErrClosed means that the consumer is closed.
	ErrClosed = errors.New("consumer is closed")

	// ErrNotAssigned means that the partition is not, or no longer, assigned to this consumer. The
	// call had no effect.
	ErrNotAssigned = errors.New("partition is not assigned")

	// ErrOutcomeUnknown means that the commit may have taken effect, or may still do so. Every other
	// error from Commit means that it has not.
	ErrOutcomeUnknown = produce.ErrOutcomeUnknown

	errNoGroup = fmt.Errorf("commit without a group: %w; set Group and Topics", partition.Unsupported)

	errNoRecords = fmt.Errorf("commit without records under Manual: %w; skip the call if nothing is finished; "+
		"after Poll, pass its records; after Seek, use CommitAt(ctx, c.Processed()...)", partition.Unsupported)

	errSeekBeforeRead = fmt.Errorf("seek before the first read: %w; set Start, or reset the group", ErrNotAssigned)
)

// An Error reports a failure that concerns one partition.
type Error struct {
	Place TopicPartition
	Err   error
}

func (e *Error) Error() string { return fmt.Sprintf("read %v: %v", e.Place, e.Err) }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// A CommitError reports a commit that failed, or whose outcome is unknown. It matches
// ErrOutcomeUnknown if and only if Unknown is set.
type CommitError struct {
	Group   string
	Unknown bool
	Err     error
}

func (e *CommitError) Error() string {
	if e.Unknown {
		return fmt.Sprintf("commit of group %s: %v: %v", e.Group, ErrOutcomeUnknown, e.Err)
	}
	return fmt.Sprintf("commit of group %s: %v", e.Group, e.Err)
}

// Is makes errors.Is(err, ErrOutcomeUnknown) true if the outcome is unknown.
func (e *CommitError) Is(target error) bool { return e.Unknown && target == ErrOutcomeUnknown }

// Unwrap returns the cause.
func (e *CommitError) Unwrap() error { return e.Err }

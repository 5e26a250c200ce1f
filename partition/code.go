package partition

import (
	"strconv"

	"github.com/samsalog/samsa/log"
)

// Error describes the problem without naming the topic, partition or group that it concerns. The
// error that wraps the code adds that.
func (c Code) Error() string {
	if text, ok := codeText[c]; ok {
		return text
	}
	return "unknown error code " + strconv.Itoa(int(c)) + " (a newer release may know it)"
}

// Is makes some codes match a more general error as well: TopicDeleted matches UnknownTopic,
// CorruptBatch and ReplicaDamaged match [log.ErrCorrupt], and TimestampTooOld matches
// InvalidTimestamp.
func (c Code) Is(target error) bool {
	return c == TopicDeleted && target == UnknownTopic || (c == CorruptBatch || c == ReplicaDamaged) && target == log.ErrCorrupt ||
		c == TimestampTooOld && target == InvalidTimestamp
}

// Err returns nil for OK and c for anything else.
func (c Code) Err() error {
	if c == OK {
		return nil
	}
	return c
}

// Retriable reports whether the operation may succeed if it is retried, either unchanged or, if the
// code indicates stale metadata, after a refresh.
func (c Code) Retriable() bool {
	switch c {
	case Internal, UnknownTopic, UnknownPartition, NotLeader, FencedEpoch, UnknownEpoch, NotAvailable,
		NotEnoughReplicas, NotEnoughAfterAppend, TimedOut, Resigned, StorageFailed, DiskFull, OutOfResources,
		NotController, StalePartitionEpoch, IneligibleReplica, NotAttempted, DuplicateBroker, InvalidReplicas,
		NotCoordinator, CoordinatorLoading, UnreleasedInstance:
		return true
	default:
		return false
	}
}

// OutcomeUnknown reports whether a write that failed with c may have taken effect, or may still do
// so. It returns true for codes that this release does not know, because they could mean anything.
func (c Code) OutcomeUnknown() bool {
	switch c {
	case NotEnoughAfterAppend, TimedOut, Resigned, StorageFailed, Internal:
		return true
	default:
		_, known := codeText[c]
		return !known
	}
}

// An Error is a [Code] with a detail message. It matches its Code with errors.Is.
type Error struct {
	Code Code
	Text string // details; may be empty
}

func (e *Error) Error() string {
	if e.Text == "" {
		return e.Code.Error()
	}
	return e.Code.Error() + ": " + e.Text
}

// Unwrap returns the code, so that e matches every error that the code matches.
func (e *Error) Unwrap() error { return e.Code }

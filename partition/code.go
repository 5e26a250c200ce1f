package partition

import (
	"strconv"

	"github.com/samsalog/samsa/log"
)

// Error returns what is wrong, without the object that it is about. The error that wraps the
// code names the object.
func (c Code) Error() string {
	if text, ok := codeText[c]; ok {
		return text
	}
	return "unknown error code " + strconv.Itoa(int(c)) + " (a newer release may know it)"
}

// Is makes some codes match a wider condition too: a deleted topic does not exist, a
// corrupt batch or replica is what [log.ErrCorrupt] stands for, and a time may be too old as well as too far ahead.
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

// Retriable reports whether the same intent may succeed later: unchanged, or
// with newer metadata where the code says that what the sender knew is old.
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

// OutcomeUnknown reports whether a write answered with c may yet take effect, or
// have taken it. A code of a newer release counts as one: it may mean anything.
func (c Code) OutcomeUnknown() bool {
	switch c {
	case NotEnoughAfterAppend, TimedOut, Resigned, StorageFailed, Internal:
		return true
	default:
		_, known := codeText[c]
		return !known
	}
}

// An Error is a [Code] with more to say than its name. It matches its Code.
type Error struct {
	Code Code
	Text string // what exactly is wrong; empty: the code says it all
}

func (e *Error) Error() string {
	if e.Text == "" {
		return e.Code.Error()
	}
	return e.Code.Error() + ": " + e.Text
}

// Unwrap returns the code, so that e matches all that its code matches.
func (e *Error) Unwrap() error { return e.Code }

package quorum

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// These errors can be tested for with [errors.Is].
var (
	// ErrNotLeader means that this broker is not the leader. The entry was not proposed.
	ErrNotLeader = errors.New("this broker does not lead the quorum")
	// ErrBusy means that too many proposals are in flight, or that the disk is rejecting writes.
	// The entry was not proposed, and the caller may retry later.
	ErrBusy = errors.New("the quorum can take no change now")
	// ErrTooLarge means that the entry exceeds maxEntryBytes. It was not proposed.
	ErrTooLarge = errors.New("the change is too large for one metadata entry")
	// ErrEmpty means that the entry has no data. It was not proposed.
	ErrEmpty = errors.New("an empty metadata entry")
	// ErrDropped means that a later leader overwrote the proposed entry, which will never be
	// applied anywhere.
	ErrDropped = errors.New("another leader of the quorum has overwritten the change")
	// ErrBadChange means that the requested change of the voters is invalid. Nothing was proposed.
	ErrBadChange = errors.New("the voters cannot be changed like that")
	// ErrNoChange means that the requested change of the voters is already in effect. It matches
	// [ErrBadChange].
	ErrNoChange = fmt.Errorf("%w: they are so already", ErrBadChange)
	// ErrOutcomeUnknown means that the entry may have been applied, may be applied later, or may
	// never be applied.
	ErrOutcomeUnknown = errors.New("the outcome is unknown")
	// ErrClosed means that Run has stopped. Nothing was proposed, unless the error also matches
	// [ErrOutcomeUnknown].
	ErrClosed = errors.New("this broker's part in the quorum has ended")
	// ErrCorrupt means that the voter's files are damaged or inconsistent. It must not vote.
	ErrCorrupt = errors.New("the quorum's files are damaged")
	// ErrIdentity means that the files were written under another broker ID or directory ID.
	ErrIdentity = errors.New("the quorum's files belong to another voter")
)

// restoreVoteAdvice follows the advice to start a voter with an empty directory.
const restoreVoteAdvice = "(with DisableSelfHealing, then call Client.AddVoter)"

// validateEntry returns an error if data is empty or too large for one entry.
func validateEntry(data []byte) error {
	switch {
	case len(data) == 0:
		return ErrEmpty
	case len(data) > maxEntryBytes:
		return fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, len(data), maxEntryBytes)
	}
	return nil
}

// A CorruptError describes why a voter's files cannot be trusted. It matches [ErrCorrupt] and
// [log.ErrCorrupt]. The voter must not vote, because it could contradict a vote or an
// acknowledgement that it has sent. It may rejoin only with a new directory ID, which makes it a
// new voter.
type CorruptError struct {
	Reason string
	Err    error // the underlying error, or nil
}

func (e *CorruptError) Error() string {
	reason := e.Reason
	if e.Err != nil {
		reason = fmt.Sprintf("%s: %v", e.Reason, e.Err)
	}
	return fmt.Sprintf("the quorum's files are damaged: %s; keep this directory, which may hold the only replica of a partition; "+
		"if the other voters have a controller without this broker, start it with an empty directory "+restoreVoteAdvice+"; "+
		"if it is the only voter, restore its directory from a backup", reason)
}

// Is reports whether target is [ErrCorrupt] or [log.ErrCorrupt].
func (e *CorruptError) Is(target error) bool {
	return target == ErrCorrupt || target == log.ErrCorrupt
}

func (e *CorruptError) Unwrap() error { return e.Err }

// An outcomeUnknownError matches both [ErrOutcomeUnknown] and its cause.
type outcomeUnknownError struct{ cause error }

func (e *outcomeUnknownError) Error() string {
	return ErrOutcomeUnknown.Error() + ": " + e.cause.Error()
}
func (e *outcomeUnknownError) Is(target error) bool { return target == ErrOutcomeUnknown }
func (e *outcomeUnknownError) Unwrap() error        { return e.cause }

// unsupportedEntryError returns the error for an entry type that this release does not support.
func unsupportedEntryError(index log.Offset, kind int32) error {
	return fmt.Errorf("metadata entry %d of kind %d: %w", index, kind, partition.Unsupported)
}

package quorum

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Conditions a caller may test for with [errors.Is].
var (
	// ErrNotLeader: this voter does not lead; the entry was not proposed.
	ErrNotLeader = errors.New("this broker does not lead the quorum")
	// ErrBusy: too much is under way, or the disk refuses to write. The entry was not
	// proposed. Try again later.
	ErrBusy = errors.New("the quorum can take no change now")
	// ErrTooLarge: the entry is above [MaxEntryBytes]; it was not proposed.
	ErrTooLarge = errors.New("the change is too large for one metadata entry")
	// ErrEmpty: an entry needs at least one byte; it was not proposed.
	ErrEmpty = errors.New("an empty metadata entry")
	// ErrDropped: another entry took the place of the proposed one, which will
	// never be applied anywhere.
	ErrDropped = errors.New("another leader of the quorum has overwritten the change")
	// ErrBadChange: the voters cannot be changed like that; nothing was proposed.
	ErrBadChange = errors.New("the voters cannot be changed like that")
	// ErrNoChange: the voters are so already. It matches [ErrBadChange].
	ErrNoChange = fmt.Errorf("%w: they are so already", ErrBadChange)
	// ErrOutcomeUnknown: the entry may be applied, now or later, or never.
	ErrOutcomeUnknown = errors.New("the outcome is unknown")
	// ErrClosed: Run has ended. Nothing was proposed.
	ErrClosed = errors.New("this broker's part in the quorum has ended")
	// ErrCorrupt: what the voter kept contradicts itself. It must not vote.
	ErrCorrupt = errors.New("the quorum's files are damaged")
	// ErrIdentity: the files belong to another broker or another directory.
	ErrIdentity = errors.New("the quorum's files belong to another voter")
)

// checkEntry reports whether data can be one entry.
func checkEntry(data []byte) error {
	switch {
	case len(data) == 0:
		return ErrEmpty
	case len(data) > MaxEntryBytes:
		return fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, len(data), MaxEntryBytes)
	}
	return nil
}

// A CorruptError says why a voter's files cannot be trusted. It matches
// [ErrCorrupt] and [log.ErrCorrupt]. Such a voter must not vote, or it could take back a
// promise; it may come back only under another directory id, which makes it a new voter.
type CorruptError struct {
	Reason string
	Err    error // what the log reported, or nil
}

func (e *CorruptError) Error() string {
	what := e.Reason
	if e.Err != nil {
		what = fmt.Sprintf("%s: %v", e.Reason, e.Err)
	}
	return fmt.Sprintf("the quorum's files are damaged: %s; if most of the other voters run, start this broker "+
		"with an empty directory, and let it in by Client.AddVoter; keep the old directory, which may hold the only replica of a partition", what)
}

// Is makes errors.Is true of ErrCorrupt and of log.ErrCorrupt.
func (e *CorruptError) Is(target error) bool {
	return target == ErrCorrupt || target == log.ErrCorrupt
}

func (e *CorruptError) Unwrap() error { return e.Err }

// An unknownError matches [ErrOutcomeUnknown], and the reason for it.
type unknownError struct{ cause error }

func (e *unknownError) Error() string        { return ErrOutcomeUnknown.Error() + ": " + e.cause.Error() }
func (e *unknownError) Is(target error) bool { return target == ErrOutcomeUnknown }
func (e *unknownError) Unwrap() error        { return e.cause }

// unknownEntry reports an entry of a kind that this release does not know.
func unknownEntry(index log.Offset, kind int32) error {
	return fmt.Errorf("metadata entry %d of kind %d: %w", index, kind, partition.Unsupported)
}

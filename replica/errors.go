package replica

import (
	"errors"
	"fmt"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// ErrOldDirectory means that a broker's data directory lacks writes that the broker had synced and
// reported to the cluster.
var ErrOldDirectory = errors.New("the directory is an old copy")

// A RefetchError means that a replica's log cannot be reconciled with its leader's and must be
// fetched from the start, while the replica is still in the ISR or the ELR.
type RefetchError struct {
	ID    partition.ID
	End   log.Offset // the replica's log end
	Start log.Offset // the leader's log start
}

func (e *RefetchError) Error() string {
	return fmt.Sprintf("replica: partition %v ends at %d and is to start again at %d, though it stands in ISR or ELR: it has to leave them first",
		e.ID, e.End, e.Start)
}

// An UnchangedError means that the log accepted none of the records that the leader sent, usually
// because a disk write failed.
type UnchangedError struct {
	ID     partition.ID
	Offset log.Offset // the end of the log
}

func (e *UnchangedError) Error() string {
	return fmt.Sprintf("replica: partition %v, offset %d: the log took none of the fetched records", e.ID, e.Offset)
}

// A BadAnswerError means that a fetch response is invalid or does not continue the follower's log.
// None of its records were appended.
type BadAnswerError struct {
	ID     partition.ID
	Offset log.Offset // the end of the log
	Reason string
	Err    error // may be nil
}

func (e *BadAnswerError) Error() string {
	s := fmt.Sprintf("replica: partition %v, offset %d: bad answer of the leader: %s", e.ID, e.Offset, e.Reason)
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

func (e *BadAnswerError) Unwrap() error { return e.Err }

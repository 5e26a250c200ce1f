// Package scrub verifies a replica's records on disk, and defines the file in which a broker saves the
// position of an unfinished pass.
package scrub

import (
	"errors"

	"github.com/samsalog/samsa/log"
)

// Health is the part of local.Health that a scrub uses.
type Health interface {
	Faults() int64
	MarkVerified(faults int64) bool
}

// A Replica is the target of a scrub.
type Replica struct {
	Log     *log.Log
	Health  Health
	Damaged func(error) // called if records are unreadable
}

// Scrub verifies the flushed records from the given offset on. It does not follow later appends, or it would
// never finish a busy log. After each chunk it calls pause with the next offset, and stops if that fails.
//
// whole reports whether the entire log was read, and verified whether that clears a replica that was marked
// damaged.
func (r Replica) Scrub(from log.Offset, buf []byte, pause func(next log.Offset) error) (whole, verified bool, err error) {
	faults := r.Health.Faults()
	start, end := r.Log.Start(), r.Log.End()
	for at := max(from, start); ; {
		next, err := r.Log.Scrub(at, buf)
		switch {
		case errors.Is(err, log.ErrOutOfRange) && at < r.Log.Start():
			next = r.Log.Start() // retention has deleted these records in the meantime
		case log.Unreadable(err):
			r.Damaged(err)
			return false, false, nil
		case err != nil:
			return false, false, err
		case next == at, at >= end:
			whole = from <= start
			return whole, whole && r.Health.MarkVerified(faults), nil
		}
		at = next
		if err := pause(at); err != nil {
			return false, false, err
		}
	}
}

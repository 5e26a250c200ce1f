package local

import (
	"errors"

	"github.com/samsalog/samsa/log"
)

// Scrub verifies all flushed records by reading them from disk, bypassing the cache. It calls pause
// after each chunk, and stops if pause returns an error. whole reports whether the entire log was
// read, and verified whether that clears a replica that was marked damaged. Scrub runs off the
// owner goroutine.
func (c *Replica) Scrub(buf []byte, pause func() error) (whole, verified bool, err error) {
	before := c.Health.Faults()
	for at := c.Log.Start(); ; {
		next, err := c.Log.Scrub(at, buf)
		switch {
		case errors.Is(err, log.ErrOutOfRange) && at < c.Log.Start():
			next = c.Log.Start() // retention has deleted these records in the meantime
		case log.Unreadable(err):
			c.host.Damaged(err)
			return false, false, nil
		case err != nil:
			return false, false, err
		case next == at:
			return true, c.Health.MarkVerified(before), nil
		}
		at = next
		if err := pause(); err != nil {
			return false, false, err
		}
	}
}

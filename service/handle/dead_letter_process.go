package handle

import (
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/process"
)

// addDeadLetter adds a dead letter to the call's transaction. If its key belongs to a process, the
// same transaction records it in the key's timers. The process cannot do that itself, because a
// failed call has no effects, and a record may fail before it reaches the process.
func (c *stateCall) addDeadLetter(topic string, l *Letter) error {
	if keystate.TimersOf(&c.record) != nil {
		// A value that is at the size limit must not keep the record open.
		if err := c.recordInTimers(l); err != nil && !errors.Is(err, samsa.ErrTooLarge) {
			return err
		}
	}
	return c.addLetter(topic, 0, l)
}

func (c *stateCall) recordInTimers(l *Letter) error {
	if err := c.read(); err != nil { // a rejected update has left its value in c.record
		return err
	}
	c.shared.Timers = process.WithDeadLetter(keystate.TimersOf(&c.record), l.Record)
	return c.update(c.record.Value, keystate.WithoutTimers(c.record.Headers))
}

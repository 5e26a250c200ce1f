package replicatest

import (
	"errors"

	"github.com/samsalog/samsa/log"
)

// removalsPerTick is small, so that the files of deleted records outlast restarts, resets and reassignments.
const removalsPerTick = 6

// removeQueuedFiles does the work of a broker's removal loop for one tick. It returns the error with which the
// process must stop, if any.
func (p *brokerProcess) removeQueuedFiles() error {
	p.removals.Retry()
	calls := 0
	p.removals.RemoveWhile(func() bool {
		calls++
		return calls <= removalsPerTick
	})
	return p.removalFailure
}

// handleRemovalError only records a fatal error, because it may run within a write that lacked space.
func (p *brokerProcess) handleRemovalError(_ string, err error) {
	if errors.Is(err, log.ErrFailed) || p.isSimulatedCrash(err) {
		p.removalFailure = err
	}
}

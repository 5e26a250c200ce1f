package node

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
)

// A broker periodically reads all of its logs (scrubbing). That finds damage while another broker
// still has the records, and before a consumer needs them.
const (
	scrubDelay     = 10 * time.Second // from the broker's start to the first pass
	scrubInterval  = 24 * time.Hour   // from the end of one pass to the next
	scrubRate      = 8 << 20          // bytes per second, across all partitions
	scrubReadBytes = 256 << 10        // size of one read
)

func (j *logMaintainer) runScrubber() {
	wait := scrubDelay
	for sleep(j.ctx, wait) {
		buf := make([]byte, scrubReadBytes)
		for _, r := range j.allReplicas() {
			j.scrub(r, buf)
		}
		wait = scrubInterval
	}
}

// scrub reads and verifies the flushed part of one replica's log.
func (j *logMaintainer) scrub(r *Replica, buf []byte) {
	_, intact, err := r.Scrub(buf, func() error { return j.throttle(r.ctx, len(buf), scrubRate) })
	switch {
	case intact:
		r.env.roles.markDirty(r.ID)
	case err != nil && r.ctx.Err() == nil && !errors.Is(err, log.ErrClosed) && !errors.Is(err, log.ErrOutOfRange):
		j.logger.Warn("scrub failed", "partition", r.name(), "error", err)
	}
}

// throttle sleeps for the time that bytes take at rate bytes per second.
func (j *logMaintainer) throttle(ctx context.Context, bytes, rate int) error {
	if !sleep(ctx, time.Duration(bytes)*time.Second/time.Duration(rate)) {
		return ctx.Err()
	}
	return nil
}

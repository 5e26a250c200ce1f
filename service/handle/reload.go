package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
)

// A partition whose output has been discarded is reloaded: it starts again from the group's commit, as it
// would with a new owner. Rejoining the group would do that too, but members that cannot commit their output
// would then keep taking partitions from each other.

// A reload is a partition's placeholder, and the commit from which it will start again.
type reload struct {
	placeholder *partitionState
	position    samsa.Position
}

// beginReload pauses a partition that has just been dropped, and has its commit fetched. The caller must
// hold r.mu.
func (r *runner) beginReload(tp samsa.TopicPartition) {
	s := r.addPartition(samsa.Position{TopicPartition: tp, Offset: -1, Epoch: -1})
	r.setPhase(s, reloading)
	r.pauseOrResumePartition(s, time.Now())
	r.reloadsToFetch = append(r.reloadsToFetch, s)
	r.wakeOutputCommitter()
}

// fetchReloads fetches the commits of the partitions that are being reloaded, and passes them to the poll
// loop. No transaction may be running, because it could yet change them.
func (r *runner) fetchReloads(ctx context.Context) {
	r.mu.Lock()
	states := r.reloadsToFetch
	r.reloadsToFetch = nil
	r.mu.Unlock()
	for _, s := range states {
		positions, err := r.consumer.Committed(ctx, s.tp)
		switch {
		case ctx.Err() != nil, errors.Is(err, samsa.ErrNotAssigned): // the placeholder will be dropped
		case err != nil:
			r.abort(err)
		case positions[0].Offset < 0:
			r.abort(fmt.Errorf("%w: only a new consumer can apply Start", errRejoin))
		default:
			r.mu.Lock()
			r.reloadsToApply = append(r.reloadsToApply, reload{s, positions[0]})
			r.interruptPoll()
			r.mu.Unlock()
		}
	}
}

// applyReloads resumes the partitions whose commits have been fetched. Only the poll loop may call it, so
// that no record from before the seek arrives afterwards. The caller must hold r.mu, which is released
// meanwhile.
func (r *runner) applyReloads() {
	if len(r.reloadsToApply) == 0 {
		return
	}
	r.mu.Unlock()
	existing := r.client.Topics() // may wait for the controller
	r.mu.Lock()
	for _, l := range slices.DeleteFunc(r.reloadsToApply, func(l reload) bool { return l.placeholder.ownership != owned }) {
		_ = r.consumer.Seek(l.placeholder.tp, l.position.Offset) // fails only if the partition is being lost
		if s := r.takeOver(l.position, existing); s != nil {
			s.dispatch.paused = true // by the placeholder
			r.resumePartition(s)
		}
	}
	r.reloadsToApply = nil
}

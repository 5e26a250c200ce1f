package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
)

// A partition whose output has been discarded is reloaded: it starts again from the group's commit, as it
// would with a new owner. Rejoining the group would do that too, but members that cannot commit their output
// would then keep taking partitions from each other.

// A reloader takes each reload through three steps: begin when the output is discarded, fetch on the
// goroutine of the outputCommitter, and apply on that of the poller.
type reloader struct {
	*member
	mu         *monitor
	dispatcher *dispatcher // pauses and resumes the partition
	assignment *assignment // adds the placeholder, and replaces it

	// The monitor guards these.
	toFetch       []*partitionState
	toApply       []reload
	interruptPoll context.CancelFunc // makes the poller call apply
}

// A reload is a partition's placeholder, and the commit from which it will start again.
type reload struct {
	placeholder *partitionState
	position    samsa.Position
}

// begin pauses a partition that has just been dropped, and queues it for fetch. The caller must hold the
// monitor.
func (r *reloader) begin(tp samsa.TopicPartition) {
	s := r.assignment.addPartition(samsa.Position{TopicPartition: tp, Offset: -1, Epoch: -1})
	r.setPhase(s, reloading)
	r.dispatcher.pauseOrResumePartition(s, time.Now())
	r.toFetch = append(r.toFetch, s)
}

// fetch fetches the commits of the partitions that are being reloaded, and passes them to the poll
// loop. No transaction may be running, because it could yet change them.
func (r *reloader) fetch(ctx context.Context) {
	r.mu.Lock()
	states := r.toFetch
	r.toFetch = nil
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
			r.toApply = append(r.toApply, reload{s, positions[0]})
			r.interruptPoll()
			r.mu.Unlock()
		}
	}
}

// newPollContext returns a context that is canceled when there are new reloads to apply. The caller must
// hold the monitor.
func (r *reloader) newPollContext() (ctx context.Context) {
	ctx, r.interruptPoll = context.WithCancel(r.readCtx)
	return ctx
}

// apply resumes the partitions whose commits have been fetched. Only the poll loop may call it, so that
// no record from before the seek arrives afterwards. The caller must hold the monitor, which is released
// meanwhile.
func (r *reloader) apply() {
	if len(r.toApply) == 0 {
		return
	}
	r.mu.Unlock()
	existing := unexported.KnownTopics(r.client) // may wait for the controller
	r.mu.Lock()
	for _, l := range slices.DeleteFunc(r.toApply, func(l reload) bool { return l.placeholder.ownership != owned }) {
		_ = r.consumer.Seek(l.placeholder.tp, l.position.Offset) // fails only if the partition is being lost
		if s := r.assignment.takeOver(l.position, existing); s != nil {
			r.dispatcher.inheritPause(s) // from the placeholder
			r.dispatcher.resumePartition(s)
		}
	}
	r.toApply = nil
}

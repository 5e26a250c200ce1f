package handle

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/control"
)

// While an operator has paused a group, its members keep their partitions and start no attempt. So their jobs can
// be canceled, the group expires on no kind of broker, and a member that ignores the pause gets only its share.
//
// The pause is part of the metadata; see topics.PausedRetention. jobs.Pause stores it, and then has each member of
// the group confirm it. A member that joins later syncs its metadata before it accepts a partition.

// followPause applies the pause in the client's metadata. The caller must hold the monitor, so that an older state
// cannot overwrite a newer one.
func (d *dispatcher) followPause() {
	view := unexported.Router(d.client).View
	paused := topics.IsPaused(view, d.cfg.Group)
	if paused == d.groupPaused {
		return
	}
	if _, exists := view.Topic(topics.ControlTopic(d.cfg.Group)); !exists { // a restore may be about to bring it back
		d.abort(fmt.Errorf("%w: the control topic of its paused group is gone", errRejoin))
		return
	}
	if d.groupPaused = paused; paused {
		d.cfg.Logger.Info("group paused; no handler starts until it is resumed", "group", d.cfg.Group)
	} else {
		d.cfg.Logger.Info("group resumed", "group", d.cfg.Group)
	}
	now := time.Now()
	for _, s := range d.partitions {
		d.updatePartition(s, now)
	}
	d.dispatch(now)
}

// isGroupPaused reports whether no attempt starts, and the metadata has not lifted the pause either.
func (d *dispatcher) isGroupPaused() bool {
	return d.groupPaused && topics.IsPaused(unexported.Router(d.client).View, d.cfg.Group)
}

// followPause follows each change of the metadata.
func (c *jobController) followPause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dispatcher.followPause()
}

// confirmPause applies the latest metadata, and waits briefly for the running attempts.
func (c *jobController) confirmPause(ctx context.Context) control.Outcome {
	ctx, cancel := context.WithTimeout(ctx, controlRetryTime)
	defer cancel()
	_ = unexported.Router(c.client).Sync(ctx) // without it, the outcome may be Busy
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dispatcher.followPause()
	c.mu.await(controlRetryTime, func() bool { return c.dispatcher.attemptsInProgress() == 0 })
	switch {
	case !c.dispatcher.isGroupPaused():
		return control.Busy
	case c.dispatcher.attemptsInProgress() > 0:
		return control.Started
	}
	return control.InTime
}

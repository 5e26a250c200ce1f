package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/chans"
)

// shutdownTimeout limits the total time that Close takes to wait for the loop body, commit and
// leave the group. It also limits the final commit of a loop.
const shutdownTimeout = 5 * time.Second

// Close waits until the loop body returns, commits the processed records, and leaves the group. It
// takes at most 5 s, and returns early if ctx is done.
//
// Do not call Close from a loop body or a callback, because it would wait for its own caller until
// it times out. If a loop body or callback is still running at the timeout, Close commits the
// processed records and returns an error. The group then reassigns the partitions when the session
// times out. All other goroutines that the consumer started have exited when Close returns.
//
// The error includes the panic of a callback, unless a loop or Poll has returned that.
func (c *Consumer) Close(ctx context.Context) error {
	err := c.close(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.panicErr != nil && !c.panicReported {
		return errors.Join(c.reportPanic(), err)
	}
	return err
}

func (c *Consumer) close(ctx context.Context) error {
	c.mu.Lock()
	if done := c.closed; done != nil {
		c.mu.Unlock()
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	done := make(chan struct{})
	c.closed, c.closing = done, true
	started := c.started
	c.closeFetchSessions()
	if c.membership.cancelAutoCommit != nil {
		c.membership.cancelAutoCommit() // the final commit must not wait behind one that hangs
	}
	chans.Notify(c.wakeDelivery)
	c.mu.Unlock()
	defer close(done)
	defer c.unregisterTestHooks()

	timeout := time.AfterFunc(shutdownTimeout, func() { close(c.closeTimedOut) })
	defer timeout.Stop()
	var err error
	if started {
		ctx, cancel := context.WithTimeout(ctx, shutdownTimeout)
		defer cancel()
		err = c.leaveGroup(ctx)
	}
	c.stop()
	c.goroutines.Wait()
	return err
}

// leaveGroup shuts down a consumer that has started: it waits for the loop and, if the consumer is
// in a group, commits and leaves.
func (c *Consumer) leaveGroup(ctx context.Context) error {
	c.awaitRecordLoopExit(ctx)
	c.mu.Lock()
	notMember, bodyAbandoned := c.membership.session == nil || c.membership.sessionEnded, c.closeAbandonedLoop
	if notMember {
		c.removePartitions(c.partitions)
	}
	c.mu.Unlock()
	if notMember {
		return nil
	}
	var err error
	if !c.cfg.Manual {
		err = c.commitAllProcessed(ctx)
	}
	if bodyAbandoned {
		return errors.Join(err, c.leaveGroupError("a loop body still runs", cmp.Or(context.Cause(ctx), context.DeadlineExceeded)))
	}
	c.mu.Lock()
	c.enqueueRebalanceJob(func(int) { c.revokeAllAndLeaveGroup() })
	c.mu.Unlock()
	select {
	case <-c.membership.done:
		return err
	case <-ctx.Done():
		return errors.Join(err, c.leaveGroupError("the group's coordinator or a call-back did not answer", context.Cause(ctx)))
	}
}

// leaveGroupError returns the error for a Close that failed to leave the group.
func (c *Consumer) leaveGroupError(reason string, err error) error {
	return fmt.Errorf("consumer did not leave group %q, because %s; its partitions go to others within %v: %w",
		c.cfg.Group, reason, c.cfg.SessionTimeout, err)
}

// awaitRecordLoopExit waits until the running loop or Poll has ended. Records that the caller is
// still processing afterwards count as unprocessed. It reserves a fifth of ctx's time for the
// commit.
func (c *Consumer) awaitRecordLoopExit(ctx context.Context) {
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/5*4)
		defer cancel()
	}
	c.mu.Lock()
	released := make(chan struct{})
	if c.loopOrPollActive {
		c.loopOrPollDone = released
	} else {
		close(released)
	}
	c.mu.Unlock()
	select {
	case <-released:
	case <-ctx.Done():
	}
	c.mu.Lock()
	c.closeAbandonedLoop = c.loopOrPollActive && c.appProcessingRecords
	c.closeRewoundRecords = slices.ContainsFunc(c.partitionsInProcessing, func(p *partitionState) bool {
		return p.progress.processed.offset < p.progress.delivered.offset
	})
	c.rewindUnprocessedRecords()
	c.mu.Unlock()
}

// revokeAllAndLeaveGroup is the last rebalance job. It releases all partitions and makes the
// session leave the group.
func (c *Consumer) revokeAllAndLeaveGroup() {
	c.mu.Lock()
	var partitions []TopicPartition
	for _, p := range c.partitions {
		p.revoking = true
		if !p.onAssignedNotCalled {
			partitions = append(partitions, p.name)
		}
	}
	c.mu.Unlock()
	c.runCallback("OnRevoked", c.cfg.OnRevoked, partitions)
	c.mu.Lock()
	c.removePartitions(c.partitions)
	c.mu.Unlock()
	c.stepGroupSession(group.Quit{})
}

package consume

import (
	"context"
	"errors"
	"slices"
)

// Only one commit is in flight at a time, and a Poll has a few records of many partitions. If a goroutine
// per partition commits those, one request must serve all the calls that wait, or they would be the bottleneck.

// A commitCall is a call of Commit with records.
type commitCall struct {
	ctx      context.Context
	commits  []pendingCommit
	isShared bool // another call's request has carried its positions
}

// commitShared commits the given positions, together with those of the calls that wait behind it. Only
// its own positions decide the result.
func (c *Consumer) commitShared(ctx context.Context, commits []pendingCommit) error {
	call := &commitCall{ctx: ctx, commits: commits}
	c.mu.Lock()
	c.commitCalls = append(c.commitCalls, call)
	c.mu.Unlock()

	hasCarriedOthers := false
	err := c.commitWithRetry(ctx, func() ([]pendingCommit, error) {
		own, err := c.remainingCommits(call)
		if len(own) == 0 {
			return nil, err
		}
		hasCarriedOthers = hasCarriedOthers || len(c.commitCalls) > 1
		return c.addWaitingCommits(call, own), nil
	})

	c.mu.Lock()
	defer c.mu.Unlock()
	c.commitCalls = slices.DeleteFunc(c.commitCalls, func(other *commitCall) bool { return other == call })
	if err == nil || (!call.isShared && !hasCarriedOthers) {
		return err
	}
	if own, lost := c.remainingCommits(call); len(own) == 0 && lost == nil {
		return nil
	}
	if commitErr, ok := errors.AsType[*CommitError](err); ok && call.isShared {
		commitErr.Unknown = true
	}
	return err
}

// remainingCommits returns the positions of a call that the coordinator has not confirmed. The caller must hold mu.
func (c *Consumer) remainingCommits(call *commitCall) (remaining []pendingCommit, err error) {
	for _, pc := range call.commits {
		progress := &pc.partition.progress
		switch {
		case pc.partition.removed:
			return nil, &Error{pc.partition.name, ErrNotAssigned}
		case !c.cfg.Manual: // or the next automatic commit would override this one
			pc.position = progress.processed
		case progress.explicitlyProcessed.offset > pc.position.offset: // by a later call, which may have finished
			pc.position = progress.explicitlyProcessed
		}
		if pc.position.offset != progress.committed.offset {
			remaining = append(remaining, pc)
		}
	}
	return remaining, nil
}

// addWaitingCommits appends the positions of the other calls to those of sender. The caller must hold mu.
func (c *Consumer) addWaitingCommits(sender *commitCall, commits []pendingCommit) []pendingCommit {
	if len(c.commitCalls) == 1 {
		return commits
	}
	listed := make(map[*partitionState]bool)
	for _, pc := range commits {
		listed[pc.partition] = true
	}
	for _, call := range c.commitCalls {
		if call == sender || call.ctx.Err() != nil { // a call that has ended may still be listed
			continue
		}
		waiting, _ := c.remainingCommits(call) // a call with a lost partition fails by itself
		for _, pc := range waiting {
			call.isShared = true
			if !listed[pc.partition] {
				listed[pc.partition] = true
				commits = append(commits, pc)
			}
		}
	}
	return commits
}

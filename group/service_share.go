package group

import (
	"context"
	"time"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/partition"
)

// StepShareGroup calls step with the state machine of a share group, which need not exist, and appends its records.
//
// If *term is 0, it is set to the ID of the coordinator's term. Any other ID fails with share.SessionLost.
//
// If step returns true, committed is not nil. It waits until all records up to the step's are committed, and returns
// false if its context or the term ends first. It may be called once.
func (s *Service) StepShareGroup(name string, term *int64, step func(time.Time, *share.Group) bool) (committed func(context.Context) bool, code partition.Code) {
	done := make(chan struct{})
	s.submitTask(func() {
		defer close(done)
		switch t := s.currentTerm; {
		case t == nil:
			code = s.unavailableCode
		case *term != 0 && *term != t.id:
			code = share.SessionLost
		default:
			*term = t.id
			s.reclaimUnusedGroups(t, time.Now(), name)
			c, await := t.coordinator(s.cfg.Config, name, true), false
			s.stepCoordinator(t, name, c, shareInput(func(g *share.Group) { await = step(c.now, g) }))
			if s.currentTerm != t {
				code = partition.NotCoordinator
			} else if await {
				committed = s.watchCommit(t)
			}
		}
	})
	<-done
	return committed, code
}

// watchCommit returns a function that waits for the commit of all records so far, once. It runs in a task.
func (s *Service) watchCommit(t *coordinatorTerm) func(context.Context) bool {
	appended := make(chan callResult, 1)
	s.lastToken++
	s.pendingCalls[s.lastToken] = appended
	t.sequencer.Reply(s.lastToken, nil)
	return func(ctx context.Context) bool {
		select {
		case result := <-appended:
			return result.code == partition.OK && s.awaitCommit(ctx, t, result.requiredEndOffset)
		case <-ctx.Done():
			return false
		}
	}
}

// notifyShareEvents follows each step of a coordinator.
func (s *Service) notifyShareEvents(t *coordinatorTerm, c *Coordinator) {
	if c.share == nil {
		return
	}
	if e := c.share.TakeEvents(); s.cfg.OnShareEvents != nil && e != (share.Events{}) {
		s.cfg.OnShareEvents(t.ctx, c.group, e)
	}
}

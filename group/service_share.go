package group

import (
	"context"
	"time"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/optional"
	"github.com/samsalog/samsa/partition"
)

// stepShareGroup is the Service's [optional.ShareStepper].
func (s *Service) stepShareGroup(name string, term *int64, step func(time.Time, *share.Group) bool) (committed func(context.Context) bool, code partition.Code) {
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
	meta, ok := s.meta.(optional.ShareMetadata)
	if e := c.share.TakeEvents(); ok && e != (share.Events{}) {
		meta.NotifyShareEvents(t.ctx, c.group, e)
	}
}

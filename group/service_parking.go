package group

import (
	"context"

	"github.com/samsalog/samsa/internal/base/idle"
)

// parkHeartbeat parks the delayed heartbeat with the given token, if its member is in this process and
// has nothing to do. The poll is resumed before the member, so that its lease ends before its session.
// It runs in a task.
func (s *Service) parkHeartbeat(ctx context.Context, t *coordinatorTerm, c *Coordinator, r *HeartbeatRequest, token uint64) {
	m := c.members[r.Member]
	if s.currentTerm != t || m == nil || !c.mayPark(m, token) {
		return
	}
	parking := idle.Park(ctx, s.meta.WhileIdle)
	if parking == nil {
		return
	}
	s.stepCoordinator(t, r.Group, c, memberParked{m})
	t.goroutines.Go(func() {
		parking.Wait(t.ctx, nil)
		s.submitTask(func() {
			if t.groups[r.Group] == c {
				s.stepCoordinator(t, r.Group, c, memberResumed{m})
			}
		})
	})
}

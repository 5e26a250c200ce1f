package group

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// IdleGroups returns the groups that are neither in use nor being restored, and have no retention of their
// own, each with a version that any use changes. It returns nil if the Service is not serving.
func (s *Service) IdleGroups(ctx context.Context) map[string]uint64 {
	isRestoring := func(topic partition.UUID) bool { return s.isRestoring(partition.ID{Topic: topic}) }
	return callCoordinator(ctx, s, func(partition.Code) map[string]uint64 { return nil }, func(t *coordinatorTerm, token uint64) {
		versions := make(map[string]uint64)
		for name, c := range t.groups {
			if version, idle := c.idleVersion(); idle && !slices.ContainsFunc(c.Committed(), isRestoring) {
				versions[name] = version
			}
		}
		t.sequencer.Reply(token, versions)
	})
}

// ExpireGroup deletes a group if it still has a version that [Service.IdleGroups] has returned. It
// reports whether the deletion is committed.
func (s *Service) ExpireGroup(ctx context.Context, group string, version uint64) bool {
	return callCoordinator(ctx, s, func(partition.Code) bool { return false }, func(t *coordinatorTerm, token uint64) {
		if c := t.groups[group]; c != nil {
			s.stepCoordinator(t, group, c, expireIfIdle{token, version})
			return
		}
		t.sequencer.Reply(token, false)
	})
}

// OnEmptyGroup sets a function that is called when a group without members has been loaded, may have
// changed, or has been deleted. The function must not block. Call OnEmptyGroup before Run.
func (s *Service) OnEmptyGroup(notify func()) { s.onEmptyGroup = notify }

// notifyIfEmpty calls onEmptyGroup after a step that may have left a group idle. It runs in a task.
func (s *Service) notifyIfEmpty(c *Coordinator, in Input) {
	if _, unrelated := in.(Forget); unrelated || s.onEmptyGroup == nil || c.hasMembers() {
		return
	}
	s.onEmptyGroup()
}

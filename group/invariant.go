package group

import (
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/partition"
)

// Check returns an error that lists the invariants that the group's state violates. A violation is
// a bug in this package or in the store. Tests call Check after every step.
func (c *Coordinator) Check() error {
	var violations []error
	violation := func(format string, args ...any) {
		violations = append(violations, fmt.Errorf("group: %s: %s", c.group, fmt.Sprintf(format, args...)))
	}
	if c.targetEpoch != c.groupEpoch {
		violation("assignment epoch %d, group epoch %d", c.targetEpoch, c.groupEpoch)
	}
	holder := map[partition.ID]string{}
	targetOwner := map[partition.ID]string{}
	for _, id := range c.memberIDs {
		m := c.members[id]
		cur := m.currentAssignment
		if cur.Epoch > MemberEpoch(c.targetEpoch) || cur.Previous > cur.Epoch {
			violation("%s: member epoch %d after %d, assignment epoch %d", id, cur.Epoch, cur.Previous, c.targetEpoch)
		}
		if (cur.State == Unrevoked) != (len(cur.Pending) > 0) {
			violation("%s: %v with %d to revoke", id, cur.State, len(cur.Pending))
		}
		if cur.State == Stable && cur.Epoch == MemberEpoch(c.targetEpoch) && cur.Epoch > 0 && !slices.Equal(partitionIDs(cur.Assigned), sortedPartitionSet(m.targetAssignment)) {
			violation("%s: stable with %d partitions of %d", id, len(cur.Assigned), len(m.targetAssignment))
		}
		for _, g := range slices.Concat(cur.Assigned, cur.Pending) {
			if other, twice := holder[g.ID]; twice {
				violation("%v is held by %s and by %s", g.ID, other, id)
			}
			holder[g.ID] = id
			if c.memberIDByPartition[g.ID] != id {
				violation("%v is held by %s and noted as held by %q", g.ID, id, c.memberIDByPartition[g.ID])
			}
			if g.Epoch > cur.Epoch {
				violation("%v is held by %s since epoch %d, later than %d", g.ID, id, g.Epoch, cur.Epoch)
			}
		}
		for _, p := range m.targetAssignment {
			if other, twice := targetOwner[p]; twice {
				violation("%v is meant for %s and for %s", p, other, id)
			}
			targetOwner[p] = id
		}
	}
	if len(holder) != len(c.memberIDByPartition) {
		violation("%d partitions are held, %d noted", len(holder), len(c.memberIDByPartition))
	}
	if s, want := c.summary, c.summarizeMembers(); s != nil {
		if s.weight != want.weight || !slices.Equal(s.topics, want.topics) {
			violation("the members sum up to %v, and %v is cached", *want, *s)
		}
	}
	due := c.classic.Wake()
	for _, id := range c.timedMemberIDs() {
		due = times.Earlier(due, c.members[id].nextDeadline())
	}
	if !times.Earlier(c.tickDeadline, due).Equal(c.tickDeadline) {
		violation("a member has a deadline at %v, and the next tick is at %v", due, c.tickDeadline)
	}
	var weight int64
	for _, k := range c.commits.Keys() {
		weight += c.storedCommitWeight(k.Partition)
	}
	for _, t := range c.transactions {
		weight += t.growth
	}
	if weight != c.usage.offsets {
		violation("the commits have a weight of %d, and %d is counted", weight, c.usage.offsets)
	}
	return errors.Join(violations...)
}

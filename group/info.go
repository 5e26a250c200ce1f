package group

import "cmp"

// Info describes the group's current state. Like a reply from Step, the result may be sent only
// once all records written so far are committed.
func (c *Coordinator) Info() Info {
	info := Info{
		Group: c.group, Status: c.status(), Epoch: c.epoch, AssignmentEpoch: c.targetEpoch,
		Assignor: cmp.Or(c.assignorName(), uniformName), Commits: c.commits.Lookup(c.group, nil),
	}
	for _, id := range c.memberIDs {
		m := c.members[id]
		info.Members = append(info.Members, MemberInfo{
			ID: id, Instance: m.options.Instance, Away: m.options.Away, Client: m.record.Client, Rack: m.record.Rack, Topics: m.record.Topics,
			Epoch: m.current.Epoch, State: m.current.State,
			Assigned: partitionIDs(m.current.Assigned), Revoking: partitionIDs(m.current.Pending), Target: m.target,
		})
	}
	return info
}

func (c *Coordinator) status() Status {
	switch {
	case len(c.memberIDs) == 0:
		return Empty
	case c.targetEpoch != c.epoch:
		return Assigning
	}
	for _, id := range c.memberIDs {
		if cur := c.members[id].current; cur.State != Stable || cur.Epoch != MemberEpoch(c.targetEpoch) {
			return Reconciling
		}
	}
	return Settled
}

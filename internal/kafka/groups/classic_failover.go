package kafka

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/group"
)

// If a listener ends, its clients become new members at another one. With a cooperative assignor, a client reads its
// partitions also while it joins. So its old member stays in the group until the client has given them up:
//
//	JoinGroup   the client joins with its partitions
//	SyncGroup   answers with no partitions, so the client gives all up, and commits as its old member
//	JoinGroup   the client joins without partitions, and its old member leaves

// A past is the member that a client was at another listener. Its id is empty if the client has no partitions from there.
type past struct {
	id    string
	epoch group.MemberEpoch
}

// move notes what a client was before. It returns Kafka's number of the error if the client has lost its partitions.
func (m *member) move(ctx context.Context, from string, owns bool) int16 {
	switch {
	case !owns:
		m.endPast(ctx)
	case m.l.foreign(from):
		in, err := m.l.router.DescribeGroup(ctx, m.group)
		if err != nil {
			return coordinatorMissing
		}
		i := slices.IndexFunc(in.Members, func(x group.MemberInfo) bool { return x.ID == from })
		if i < 0 {
			return unknownMember
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.classic.past = past{id: from, epoch: in.Members[i].Epoch}
	}
	return 0
}

// endPast takes the client's old member out of the group, if there is one.
func (m *member) endPast(ctx context.Context) {
	m.mu.Lock()
	old := m.classic.past.id
	m.classic.past = past{}
	m.mu.Unlock()
	if old != "" {
		m.l.bury(ctx, m.group, old, group.Leave)
	}
}

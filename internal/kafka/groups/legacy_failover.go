package groups

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
)

// With a coordinator of an earlier release, classic clients become new members when they fail over
// to another listener. With a cooperative assignor a client keeps reading its partitions while it
// rejoins, so its previous member stays in the group until the client has released them:
//
//	JoinGroup   the client joins and lists its partitions
//	SyncGroup   returns no partitions, so the client releases all and commits as its previous member
//	JoinGroup   the client joins without partitions, and its previous member is removed

// A preFailoverMember identifies the member that a client was at another listener. Its id is empty
// unless the client still owns partitions from there.
type preFailoverMember struct {
	id    string
	epoch group.MemberEpoch
}

// trackPreFailoverMember remembers the previous member of a client that joins with partitions from
// another listener, and removes that member once the client joins without any. It returns an error
// code if the client has already lost its partitions.
func (m *memberProxy) trackPreFailoverMember(ctx context.Context, previousID string, ownsPartitions bool) int16 {
	switch {
	case !ownsPartitions:
		m.removePreFailoverMember(ctx)
	case previousID != m.id && m.mgr.wasServedElsewhere(ctx, m.groupID, previousID):
		info, err := m.mgr.router.DescribeGroup(ctx, m.groupID)
		if err != nil {
			return errcode.CoordinatorNotAvailable
		}
		i := slices.IndexFunc(info.Members, func(member group.MemberInfo) bool { return member.ID == previousID })
		if i < 0 {
			return errcode.UnknownMemberID
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.classic.preFailoverMember = preFailoverMember{id: previousID, epoch: info.Members[i].Epoch}
	}
	return 0
}

// removePreFailoverMember removes the client's previous member from the group, if it has one.
func (m *memberProxy) removePreFailoverMember(ctx context.Context) {
	m.mu.Lock()
	old := m.classic.preFailoverMember.id
	m.classic.preFailoverMember = preFailoverMember{}
	m.mu.Unlock()
	if old != "" {
		m.mgr.removeMemberAtCoordinator(ctx, m.groupID, old, group.Leave)
	}
}

package kafka

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
)

// Static members (KIP-345). A client may name an instance, by its setting group.instance.id. If the client restarts
// within its session, the next client of the instance gets the same partitions, and the other members notice nothing.
// The coordinator keeps the partitions for it.
//
// In the classic protocol, a client that stops does not say so. So a new client takes the place of the last one. If the
// last one is still at work, it gets FENCED_INSTANCE_ID, and ends. In the new protocol, a client that stops for now says
// so with the epoch -2. Until then, or until its session ends, a new client gets UNRELEASED_INSTANCE_ID.

// holder returns the member of an instance, also one that is away. Its id is empty if there is none.
func (l *Listener) holder(ctx context.Context, name, instance string) (group.MemberInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	in, err := l.router.DescribeGroup(ctx, name)
	if errors.Is(err, partition.UnknownGroup) {
		err = nil
	}
	if i := slices.IndexFunc(in.Members, func(m group.MemberInfo) bool { return m.Instance == instance }); i >= 0 {
		return in.Members[i], err
	}
	return group.MemberInfo{}, err
}

// parting returns the epoch with which a member leaves the group because its client joins another listener.
func (w *wish) parting() group.MemberEpoch {
	if w.instance != "" {
		return group.LeaveForNow
	}
	return group.Leave
}

// displace makes the place of an instance free for a new member. It returns Kafka's number of the error if the new
// member must not join. The coordinator decides about instances of Samsa's own consumers.
func (l *Listener) displace(ctx context.Context, w wish, modern bool) int16 {
	if w.instance == "" {
		return 0
	}
	last, err := l.holder(ctx, w.group, w.instance)
	if err != nil {
		return coordinatorMissing
	}
	if last.ID == "" || last.Away {
		return 0
	}
	l.mu.Lock()
	m := l.members[last.ID]
	l.mu.Unlock()
	classic := m != nil && m.fresh() || m == nil && len(last.ID) == len(l.newID()) && last.ID[len(l.name)] == '-'
	switch {
	case modern && !classic:
		return unreleasedInstance
	case m != nil:
		l.fence(m)
		m.pause(farewell)
	case classic:
		l.bury(ctx, w.group, last.ID, group.LeaveForNow)
	}
	return 0
}

// fence notes that another client has the instance of a member.
func (l *Listener) fence(m *member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fenced[m.id] = true
	time.AfterFunc(2*m.patience, func() { l.unfence(m.id) }) // a client that lives has asked by then
}

func (l *Listener) unfence(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.fenced, id)
}

// stranger returns the error for a member that is not known here. A client that has been silent for too long has
// lost its partitions. So has one whose instance belongs to another client now: it must end, or both would take the
// partitions from each other for ever. A client of another listener may still have them, and joins again.
func (l *Listener) stranger(ctx context.Context, name, id string, instance *string) int16 {
	l.mu.Lock()
	fenced := l.fenced[id]
	l.mu.Unlock()
	if !fenced && instance != nil {
		m, err := l.holder(ctx, name, *instance)
		if err != nil {
			return coordinatorMissing
		}
		fenced = m.ID != "" && m.ID != id
	}
	switch {
	case fenced:
		return fencedInstance
	case l.foreign(id):
		return rebalanceInProgress
	}
	return unknownMember
}

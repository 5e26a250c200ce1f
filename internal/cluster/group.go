package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

// GroupNames returns the names of all groups that have members or commits, in alphabetical order.
func (r *Router) GroupNames(ctx context.Context) ([]string, error) {
	t, err := r.Find(ctx, control.OffsetsTopic)
	if errors.Is(err, partition.UnknownTopic) {
		return nil, nil // before the first group
	} else if err != nil {
		return nil, Wrap("list groups", err)
	}
	var names []string
	for i := range t.Partitions {
		var here group.ListResponse
		err := r.AskLeader(ctx, control.OffsetsTopic, partition.PartitionID(i), func(id partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
			here, err = r.ListGroups(ctx, id, leader)
			return here.Code, err
		})
		if err != nil {
			return nil, err
		}
		names = append(names, here.Groups...)
	}
	slices.Sort(names)
	return names, nil
}

// DescribeGroup returns the members and commits of a group. If the group does not exist, the error
// matches UnknownGroup.
func (r *Router) DescribeGroup(ctx context.Context, name string) (group.Info, error) {
	if err := CheckGroup(name); err != nil {
		return group.Info{}, err
	}
	var resp group.DescribeResponse
	err := r.askCoordinator(ctx, func() (_ partition.Code, err error) {
		resp, err = r.Describe(ctx, name)
		return resp.Code, err
	})
	return resp.Info, err
}

// CommitFor commits offsets for a group without members. An offset of -1 deletes the commit. If the
// group has members, the error matches GroupNotEmpty and names them.
func (r *Router) CommitFor(ctx context.Context, name string, ps []offsets.PartitionCommit) error {
	if err := CheckGroup(name); err != nil {
		return err
	}
	req := offsets.CommitRequest{Group: name, MemberEpoch: offsets.NoMember, Partitions: ps}
	err := r.askCoordinator(ctx, func() (partition.Code, error) {
		resp, err := r.Commit(ctx, req)
		for _, code := range resp.Partitions {
			resp.Code = max(resp.Code, code)
		}
		return resp.Code, err
	})
	switch {
	case errors.Is(err, partition.Malformed): // an older release knows no offset of -1
		return fmt.Errorf("%w: the group's coordinator runs an older release; upgrade all brokers", partition.Unsupported)
	case errors.Is(err, partition.GroupNotEmpty):
		if in, why := r.DescribeGroup(ctx, name); why == nil && len(in.Members) > 0 {
			return fmt.Errorf("%w; close its members first, or evict those that are away: %s", err, members(in))
		}
	}
	return err
}

// DeleteGroup deletes a group without members. Its coordinator deletes it with its last commit.
func (r *Router) DeleteGroup(ctx context.Context, name string) error {
	in, err := r.DescribeGroup(ctx, name)
	if err != nil {
		return err
	}
	ps := make([]offsets.PartitionCommit, len(in.Commits))
	for i, c := range in.Commits {
		ps[i] = offsets.PartitionCommit{ID: c.ID, Offset: -1}
	}
	return r.CommitFor(ctx, name, ps)
}

// Evict removes a member from a group. It says on the member's behalf that it leaves, which each
// release understands. If the group has no such member, the error matches UnknownMember, and names
// the members.
func (r *Router) Evict(ctx context.Context, name, member string) error {
	in, err := r.DescribeGroup(ctx, name)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(in.Members, func(m group.MemberInfo) bool { return m.ID == member }) {
		return fmt.Errorf("%w %.64q; the group has %s", partition.UnknownMember, member, cmp.Or(members(in), "none"))
	}
	req := group.HeartbeatRequest{Group: name, Member: member, Epoch: group.Leave, Sequence: math.MaxInt64}
	err = r.askCoordinator(ctx, func() (partition.Code, error) {
		resp, err := r.Heartbeat(ctx, req)
		return resp.Code, err
	})
	if errors.Is(err, partition.UnknownMember) { // it has left, or an earlier attempt has removed it
		return nil
	}
	return err
}

// CommittedTopics returns, in alphabetical order, the topics in which a group has committed.
func (r *Router) CommittedTopics(ctx context.Context, name string) ([]string, error) {
	in, err := r.DescribeGroup(ctx, name)
	if err == nil {
		err = r.Sync(ctx) // the view may not have a new topic yet
	}
	if err != nil {
		return nil, err
	}
	var names []string
	for _, c := range in.Commits {
		if t, ok := r.View.TopicByID(c.ID.Topic); ok {
			names = append(names, t.Config.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// CheckGroup returns an error if no group can have that name.
func CheckGroup(name string) error {
	if len(name) == 0 || len(name) > group.MaxName {
		return fmt.Errorf("the name has %d bytes, and may have 1 to %d: %w", len(name), group.MaxName, partition.UnknownGroup)
	}
	return nil
}

// askCoordinator calls attempt until a group's coordinator has done what it was asked for, or has
// refused with a code that is not retriable.
func (r *Router) askCoordinator(ctx context.Context, attempt func() (partition.Code, error)) error {
	for {
		_, changed := r.View.Changed()
		code, err := attempt()
		switch {
		case err == nil && code == partition.OK:
			return nil
		case err == nil && !code.Retriable():
			return code
		case errors.Is(err, partition.ReplicaDamaged):
			return err
		}
		if err := r.Pause(ctx, changed); err != nil {
			return r.lacking(err)
		}
	}
}

// members names the members of a group for people.
func members(in group.Info) string {
	var names []string
	for _, m := range in.Members {
		if m.Client != "" {
			m.ID = fmt.Sprintf("%s (%s)", m.Client, m.ID)
		}
		if m.Away {
			m.ID += fmt.Sprintf(" (away, instance %q)", m.Instance)
		}
		names = append(names, m.ID)
	}
	return strings.Join(names, ", ")
}

// coordinate sends one request to the coordinator of a group.
func invokeCoordinator[Req, Resp any](ctx context.Context, r *Router, m *protocol.Method[Req, Resp], groupName string, req Req) (resp Resp, err error) {
	t, err := r.offsetsTopic(ctx)
	if err != nil {
		return resp, err
	}
	id := partition.ID{Topic: t.ID, Partition: group.PartitionOf(groupName, len(t.Partitions))}
	st, err := r.leader(ctx, id)
	if err == nil {
		err = r.damaged(ctx, t, id.Partition)
	}
	if err != nil {
		return resp, err
	}
	return invoke(ctx, r, m, st.Leader, req, r.leads(id, st))
}

// Heartbeat implements [consume.Cluster].
func (r *Router) Heartbeat(ctx context.Context, req group.HeartbeatRequest) (group.HeartbeatResponse, error) {
	return invokeCoordinator(ctx, r, protocol.GroupHeartbeat, req.Group, req)
}

// Commit implements [consume.Cluster].
func (r *Router) Commit(ctx context.Context, req offsets.CommitRequest) (offsets.CommitResponse, error) {
	return invokeCoordinator(ctx, r, protocol.Commit, req.Group, req)
}

// FetchOffsets implements [consume.Cluster].
func (r *Router) FetchOffsets(ctx context.Context, req offsets.FetchRequest) (offsets.FetchResponse, error) {
	return invokeCoordinator(ctx, r, protocol.FetchOffsets, req.Group, req)
}

// Describe asks a group's coordinator about it.
func (r *Router) Describe(ctx context.Context, name string) (group.DescribeResponse, error) {
	req := group.DescribeRequest{Group: name}
	return invokeCoordinator(ctx, r, protocol.DescribeGroup, name, req)
}

// ListGroups asks the leader of a partition of __consumer_offsets for its groups.
func (r *Router) ListGroups(ctx context.Context, id partition.ID, leader partition.BrokerID) (group.ListResponse, error) {
	if t, _ := r.View.TopicByID(id.Topic); errors.Is(r.damaged(ctx, t, id.Partition), partition.ReplicaDamaged) {
		return group.ListResponse{Code: partition.ReplicaDamaged}, nil
	}
	req := group.ListRequest{Partition: id.Partition}
	return invoke(ctx, r, protocol.ListGroups, leader, req, r.isLeader(id, leader))
}

// offsetsTopic waits for the topic of the groups' records, which is made at the
// first use of a group.
func (r *Router) offsetsTopic(ctx context.Context) (partition.Topic, error) {
	if t, ok := r.View.Topic(control.OffsetsTopic); ok {
		return t, nil
	}
	if err := r.CreateTopic(ctx, partition.TopicConfig{Name: control.OffsetsTopic}); err != nil {
		return partition.Topic{}, err
	}
	t, _ := r.View.Topic(control.OffsetsTopic)
	return t, nil
}

// Stranded reports whether a group's coordinator can reach too few in-sync replicas to commit
// anything. An empty name returns false. If the view is old, Stranded asks the brokers themselves,
// for at most 1 s. So an election does not look like the end of all brokers.
func (r *Router) Stranded(name string) bool {
	t, ok := r.View.Topic(control.OffsetsTopic)
	if !ok || name == "" {
		return false
	}
	st, ok := r.View.State(partition.ID{Topic: t.ID, Partition: group.PartitionOf(name, len(t.Partitions))})
	if !ok || len(st.ISR) < t.Config.MinISR {
		return ok
	}
	silent := r.Unreachable()
	reached := slices.DeleteFunc(slices.Clone(st.ISR), func(b partition.BrokerID) bool { return silent[b] })
	return len(reached) < t.Config.MinISR
}

package remote

import (
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupKinds are the messages of serveGroup.
var groupKinds = []transport.Kind{
	protocol.GroupHeartbeat.Kind, protocol.Commit.Kind, protocol.FetchOffsets.Kind, protocol.DescribeGroup.Kind, protocol.ListGroups.Kind,
}

func (l *link) serveGroup(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.GroupHeartbeat.Kind:
		return answer(ctx, f, protocol.GroupHeartbeat, l.heartbeat)
	case protocol.Commit.Kind:
		return answer(ctx, f, protocol.Commit, l.commit)
	case protocol.FetchOffsets.Kind:
		return answer(ctx, f, protocol.FetchOffsets, l.committed)
	case protocol.DescribeGroup.Kind:
		return answer(ctx, f, protocol.DescribeGroup, l.describe)
	default:
		return answer(ctx, f, protocol.ListGroups, l.list)
	}
}

// ofGroup are the codes that concern all partitions of a commit.
var ofGroup = []partition.Code{
	partition.CoordinatorLoading, partition.NotCoordinator, partition.UnknownMember, partition.FencedMember, partition.UnknownGroup, partition.GroupNotEmpty, partition.Denied,
}

// commit sets commits of a group, and deletes those with the offset -1. Kafka has a request for each.
func (l *link) commit(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	if r.MemberEpoch != offsets.NoMember {
		return l.set(ctx, r)
	}
	all := offsets.CommitResponse{Partitions: make([]partition.Code, len(r.Partitions))}
	for _, remove := range []bool{false, true} {
		var places []int
		part := r
		part.Partitions = nil
		for i, p := range r.Partitions {
			if p.Offset < 0 == remove {
				places, part.Partitions = append(places, i), append(part.Partitions, p)
			}
		}
		if len(places) == 0 {
			continue
		}
		send := l.set
		if remove {
			send = l.uncommit
		}
		got, err := send(ctx, part)
		if err != nil || refuses(got.Code) {
			return got, err
		}
		for i, place := range places {
			all.Partitions[place] = got.Partitions[i]
		}
	}
	return all, nil
}

func (l *link) set(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = r.Group, r.Member, int32(r.MemberEpoch)
	if r.MemberEpoch == offsets.NoMember {
		req.MemberID, req.Generation = "", -1
	}
	topics := make(map[partition.UUID]int)
	places := make(map[partition.ID]int)
	for i := range r.Partitions {
		p := &r.Partitions[i]
		at, known := topics[p.ID.Topic]
		if !known {
			t := kmsg.NewOffsetCommitRequestTopic()
			t.Topic, t.TopicID = l.view.name(p.ID.Topic), p.ID.Topic
			at = len(req.Topics)
			topics[p.ID.Topic] = at
			req.Topics = append(req.Topics, t)
		}
		q := kmsg.NewOffsetCommitRequestTopicPartition()
		q.Partition, q.Offset, q.LeaderEpoch, q.Metadata = int32(p.ID.Partition), int64(p.Offset), int32(p.Epoch), &p.Metadata
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, q)
		places[p.ID] = i
	}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return offsets.CommitResponse{}, err
	}
	a := offsets.CommitResponse{Partitions: make([]partition.Code, len(r.Partitions))}
	for i := range a.Partitions {
		a.Partitions[i] = partition.Internal
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			c := code(p.ErrorCode)
			if c == partition.UnknownMember && r.MemberEpoch == offsets.NoMember {
				c = partition.GroupNotEmpty // only its members may commit now
			}
			if slices.Contains(ofGroup, c) {
				return offsets.CommitResponse{Code: c}, nil
			}
			if i, asked := places[partition.ID{Topic: l.id(t.TopicID, t.Topic), Partition: partition.PartitionID(p.Partition)}]; asked {
				a.Partitions[i] = c
			}
		}
	}
	return a, nil
}

// id returns the id of a topic in an answer, which has an id or a name by its version.
func (l *link) id(id partition.UUID, name string) partition.UUID {
	if id != (partition.UUID{}) {
		return id
	}
	known, _ := l.view.now()
	for _, t := range known.Topics {
		if t.Config.Name == name {
			return t.ID
		}
	}
	return id
}

// uncommit deletes commits of a group without members.
func (l *link) uncommit(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = r.Group
	var ids []partition.ID
	for _, p := range r.Partitions {
		ids = append(ids, p.ID)
	}
	for id, partitions := range byTopic(ids) {
		t := kmsg.NewOffsetDeleteRequestTopic()
		t.Topic = l.view.name(id)
		for _, n := range partitions {
			p := kmsg.NewOffsetDeleteRequestTopicPartition()
			p.Partition = n
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return offsets.CommitResponse{}, err
	}
	a := offsets.CommitResponse{Code: code(resp.ErrorCode), Partitions: make([]partition.Code, len(r.Partitions))}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if c := code(p.ErrorCode); c != partition.OK {
				a.Code = c
			}
		}
	}
	if refuses(a.Code) {
		return a, nil
	}
	left, err := l.committed(ctx, offsets.FetchRequest{Group: r.Group, MemberEpoch: offsets.NoMember})
	if err == nil && left.Code == partition.OK && len(left.Partitions) == 0 {
		// Samsa's groups end with their last commit. Kafka would keep the name for a while.
		end := kmsg.NewPtrDeleteGroupsRequest()
		end.Groups = []string{r.Group}
		_, _ = end.RequestWith(ctx, l.client)
	}
	return a, nil
}

func (l *link) committed(ctx context.Context, r offsets.FetchRequest) (offsets.FetchResponse, error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = r.Group
	if r.Partitions != nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for id, partitions := range byTopic(r.Partitions) {
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic, t.TopicID, t.Partitions = l.view.name(id), id, partitions
		g.Topics = append(g.Topics, t)
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = true // not those of transactions under way
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return offsets.FetchResponse{}, err
	}
	if len(resp.Groups) != 1 {
		return offsets.FetchResponse{}, errMisfit
	}
	a := offsets.FetchResponse{Code: code(resp.Groups[0].ErrorCode)}
	found := make(map[partition.ID]offsets.Commit)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			if c := code(p.ErrorCode); c != partition.OK {
				a.Code = c
			}
			if p.Offset >= 0 {
				id := partition.ID{Topic: l.id(t.TopicID, t.Topic), Partition: partition.PartitionID(p.Partition)}
				found[id] = offsets.Commit{Offset: log.Offset(p.Offset), Epoch: log.Epoch(p.LeaderEpoch), Metadata: or(p.Metadata)}
			}
		}
	}
	if refuses(a.Code) {
		return offsets.FetchResponse{Code: a.Code}, nil
	}
	ids := r.Partitions
	if ids == nil {
		for id := range found {
			ids = append(ids, id)
		}
		slices.SortFunc(ids, offsets.CompareID)
	}
	for _, id := range ids {
		c, ok := found[id]
		a.Partitions = append(a.Partitions, offsets.FetchAnswer{ID: id, Found: ok, Commit: c})
	}
	return a, nil
}

// describe returns the members and commits of a group. A group with commits alone has no members
// that Kafka could describe.
func (l *link) describe(ctx context.Context, r group.DescribeRequest) (group.DescribeResponse, error) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{r.Group}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return group.DescribeResponse{}, err
	}
	if len(resp.Groups) != 1 {
		return group.DescribeResponse{}, errMisfit
	}
	g := &resp.Groups[0]
	a := group.DescribeResponse{Code: code(g.ErrorCode), Info: group.Info{Group: r.Group}}
	if refuses(a.Code, partition.UnknownGroup) {
		return a, nil
	}
	commits, err := l.committed(ctx, offsets.FetchRequest{Group: r.Group, MemberEpoch: offsets.NoMember})
	switch {
	case err != nil:
		return a, err
	case refuses(commits.Code):
		return group.DescribeResponse{Code: commits.Code}, nil
	case len(g.Members) == 0 && len(commits.Partitions) == 0:
		return group.DescribeResponse{Code: partition.UnknownGroup}, nil
	}
	a.Code, a.Info.Commits = partition.OK, commits.Partitions
	a.Info.Epoch, a.Info.AssignmentEpoch = group.GroupEpoch(g.Epoch), group.GroupEpoch(g.AssignmentEpoch)
	a.Info.Status = statuses[g.State]
	for i := range g.Members {
		a.Info.Members = append(a.Info.Members, memberOf(&g.Members[i], a.Info.AssignmentEpoch))
	}
	slices.SortFunc(a.Info.Members, func(x, y group.MemberInfo) int { return strings.Compare(x.ID, y.ID) })
	return a, nil
}

var statuses = map[string]group.Status{
	"Assigning": group.Assigning, "Reconciling": group.Reconciling, "Stable": group.Settled,
}

func memberOf(m *kmsg.ConsumerGroupDescribeResponseGroupMember, epoch group.GroupEpoch) group.MemberInfo {
	ids := func(a kmsg.Assignment) (all []partition.ID) {
		for _, t := range a.TopicPartitions {
			for _, p := range t.Partitions {
				all = append(all, partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p)})
			}
		}
		slices.SortFunc(all, offsets.CompareID)
		return all
	}
	in := group.MemberInfo{
		ID: m.MemberID, Client: m.ClientID, Rack: or(m.RackID), Epoch: group.MemberEpoch(m.MemberEpoch),
		Topics: m.SubscribedTopics, Assigned: ids(m.Assignment), Target: ids(m.TargetAssignment),
	}
	owes := slices.ContainsFunc(in.Assigned, func(id partition.ID) bool { return !slices.Contains(in.Target, id) })
	if owes {
		in.State = group.Unrevoked
	} else if group.GroupEpoch(in.Epoch) != epoch || len(in.Assigned) < len(in.Target) {
		in.State = group.Unreleased
	}
	return in
}

func (l *link) list(ctx context.Context, _ group.ListRequest) (group.ListResponse, error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, l.client) // of all brokers
	if err != nil {
		return group.ListResponse{}, err
	}
	a := group.ListResponse{Code: code(resp.ErrorCode)}
	for _, g := range resp.Groups {
		a.Groups = append(a.Groups, g.Group)
	}
	slices.Sort(a.Groups)
	return a, nil
}

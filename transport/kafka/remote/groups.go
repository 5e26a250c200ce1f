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

// groupRequestKinds lists the request kinds that serveGroupRequest handles.
var groupRequestKinds = []transport.Kind{
	protocol.GroupHeartbeat.Kind, protocol.Commit.Kind, protocol.FetchOffsets.Kind, protocol.DescribeGroup.Kind, protocol.ListGroups.Kind,
}

func (l *clusterConn) serveGroupRequest(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.GroupHeartbeat.Kind:
		return decodeAndServeRequest(ctx, f, protocol.GroupHeartbeat, l.forwardHeartbeat)
	case protocol.Commit.Kind:
		return decodeAndServeRequest(ctx, f, protocol.Commit, l.commitOrDeleteOffsets)
	case protocol.FetchOffsets.Kind:
		return decodeAndServeRequest(ctx, f, protocol.FetchOffsets, l.fetchOffsets)
	case protocol.DescribeGroup.Kind:
		return decodeAndServeRequest(ctx, f, protocol.DescribeGroup, l.describeGroup)
	default:
		return decodeAndServeRequest(ctx, f, protocol.ListGroups, l.listGroups)
	}
}

// groupLevelErrorCodes lists the errors that apply to a whole commit, although Kafka reports them per
// partition.
var groupLevelErrorCodes = []partition.Code{
	partition.CoordinatorLoading, partition.NotCoordinator, partition.UnknownMember, partition.FencedMember, partition.UnknownGroup, partition.GroupNotEmpty, partition.Denied,
}

// commitOrDeleteOffsets stores a group's offsets. In a commit from outside the group, offset -1
// deletes the partition's committed offset. Kafka needs a separate request for deletions, which is
// sent second.
func (l *clusterConn) commitOrDeleteOffsets(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	if r.MemberEpoch != offsets.NoMember {
		return l.commitOffsets(ctx, r)
	}
	all := offsets.CommitResponse{Partitions: make([]partition.Code, len(r.Partitions))}
	for _, remove := range []bool{false, true} {
		var indexes []int
		part := r
		part.Partitions = nil
		for i, p := range r.Partitions {
			if p.Offset < 0 == remove {
				indexes, part.Partitions = append(indexes, i), append(part.Partitions, p)
			}
		}
		if len(indexes) == 0 {
			continue
		}
		send := l.commitOffsets
		if remove {
			send = l.deleteOffsets
		}
		got, err := send(ctx, part)
		if err != nil || isErrorExcept(got.Code) {
			return got, err
		}
		for i, index := range indexes {
			all.Partitions[index] = got.Partitions[i]
		}
	}
	return all, nil
}

// commitOffsets sends an OffsetCommit request. A partition that is missing from the response gets
// [partition.Internal].
func (l *clusterConn) commitOffsets(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = r.Group, r.Member, int32(r.MemberEpoch)
	if r.MemberEpoch == offsets.NoMember {
		req.MemberID, req.Generation = "", -1
	}
	topics := make(map[partition.UUID]int)
	indexes := make(map[partition.ID]int)
	for i := range r.Partitions {
		p := &r.Partitions[i]
		at, known := topics[p.ID.Topic]
		if !known {
			t := kmsg.NewOffsetCommitRequestTopic()
			t.Topic, t.TopicID = l.metadata.topicName(p.ID.Topic), p.ID.Topic
			at = len(req.Topics)
			topics[p.ID.Topic] = at
			req.Topics = append(req.Topics, t)
		}
		q := kmsg.NewOffsetCommitRequestTopicPartition()
		q.Partition, q.Offset, q.LeaderEpoch, q.Metadata = int32(p.ID.Partition), int64(p.Offset), int32(p.Epoch), &p.Metadata
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, q)
		indexes[p.ID] = i
	}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return offsets.CommitResponse{}, err
	}
	result := offsets.CommitResponse{Partitions: make([]partition.Code, len(r.Partitions))}
	for i := range result.Partitions {
		result.Partitions[i] = partition.Internal
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			c := toSamsaErrorCode(p.ErrorCode)
			if c == partition.UnknownMember && r.MemberEpoch == offsets.NoMember {
				c = partition.GroupNotEmpty // only members may commit while the group has any
			}
			if slices.Contains(groupLevelErrorCodes, c) {
				return offsets.CommitResponse{Code: c}, nil
			}
			if i, requested := indexes[partition.ID{Topic: l.resolveTopicID(t.TopicID, t.Topic), Partition: partition.PartitionID(p.Partition)}]; requested {
				result.Partitions[i] = c
			}
		}
	}
	return result, nil
}

// resolveTopicID returns the ID of a topic in a response, which carries either the ID or the name,
// depending on its version.
func (l *clusterConn) resolveTopicID(id partition.UUID, name string) partition.UUID {
	if id != (partition.UUID{}) {
		return id
	}
	image, _ := l.metadata.currentImage()
	for _, t := range image.Topics {
		if t.Config.Name == name {
			return t.ID
		}
	}
	return id
}

// deleteOffsets deletes committed offsets of a group without members. If none remain, it also
// deletes the group.
func (l *clusterConn) deleteOffsets(ctx context.Context, r offsets.CommitRequest) (offsets.CommitResponse, error) {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = r.Group
	var ids []partition.ID
	for _, p := range r.Partitions {
		ids = append(ids, p.ID)
	}
	for id, partitions := range partitionsByTopic(ids) {
		t := kmsg.NewOffsetDeleteRequestTopic()
		t.Topic = l.metadata.topicName(id)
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
	result := offsets.CommitResponse{Code: toSamsaErrorCode(resp.ErrorCode), Partitions: make([]partition.Code, len(r.Partitions))}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if c := toSamsaErrorCode(p.ErrorCode); c != partition.OK {
				result.Code = c
			}
		}
	}
	if isErrorExcept(result.Code) {
		return result, nil
	}
	remaining, err := l.fetchOffsets(ctx, offsets.FetchRequest{Group: r.Group, MemberEpoch: offsets.NoMember})
	if err == nil && remaining.Code == partition.OK && len(remaining.Partitions) == 0 {
		// A Samsa group disappears with its last committed offset, whereas Kafka would keep listing
		// it for a while.
		deleteGroup := kmsg.NewPtrDeleteGroupsRequest()
		deleteGroup.Groups = []string{r.Group}
		_, _ = deleteGroup.RequestWith(ctx, l.client)
	}
	return result, nil
}

// fetchOffsets returns a group's committed offsets for r.Partitions, or all of them if that is nil.
func (l *clusterConn) fetchOffsets(ctx context.Context, r offsets.FetchRequest) (offsets.FetchResponse, error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = r.Group
	if r.Partitions != nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for id, partitions := range partitionsByTopic(r.Partitions) {
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic, t.TopicID, t.Partitions = l.metadata.topicName(id), id, partitions
		g.Topics = append(g.Topics, t)
	}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.RequireStable = true // never return offsets that an open transaction may replace
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return offsets.FetchResponse{}, err
	}
	if len(resp.Groups) != 1 {
		return offsets.FetchResponse{}, errMismatchedResponse
	}
	result := offsets.FetchResponse{Code: toSamsaErrorCode(resp.Groups[0].ErrorCode)}
	found := make(map[partition.ID]offsets.Commit)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			if c := toSamsaErrorCode(p.ErrorCode); c != partition.OK {
				result.Code = c
			}
			if p.Offset >= 0 {
				id := partition.ID{Topic: l.resolveTopicID(t.TopicID, t.Topic), Partition: partition.PartitionID(p.Partition)}
				found[id] = offsets.Commit{Offset: log.Offset(p.Offset), Epoch: log.Epoch(p.LeaderEpoch), Metadata: stringOrEmpty(p.Metadata)}
			}
		}
	}
	if isErrorExcept(result.Code) {
		return offsets.FetchResponse{Code: result.Code}, nil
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
		result.Partitions = append(result.Partitions, offsets.FetchAnswer{ID: id, Found: ok, Commit: c})
	}
	return result, nil
}

// describeGroup returns the members and committed offsets of a group. Kafka may report a group that
// only has committed offsets as unknown, so the offsets are fetched in that case too.
func (l *clusterConn) describeGroup(ctx context.Context, r group.DescribeRequest) (group.DescribeResponse, error) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{r.Group}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return group.DescribeResponse{}, err
	}
	if len(resp.Groups) != 1 {
		return group.DescribeResponse{}, errMismatchedResponse
	}
	g := &resp.Groups[0]
	result := group.DescribeResponse{Code: toSamsaErrorCode(g.ErrorCode), Info: group.Info{Group: r.Group}}
	if isErrorExcept(result.Code, partition.UnknownGroup) {
		return result, nil
	}
	commits, err := l.fetchOffsets(ctx, offsets.FetchRequest{Group: r.Group, MemberEpoch: offsets.NoMember})
	switch {
	case err != nil:
		return result, err
	case isErrorExcept(commits.Code):
		return group.DescribeResponse{Code: commits.Code}, nil
	case len(g.Members) == 0 && len(commits.Partitions) == 0:
		return group.DescribeResponse{Code: partition.UnknownGroup}, nil
	}
	result.Code, result.Info.Commits = partition.OK, commits.Partitions
	result.Info.Epoch, result.Info.AssignmentEpoch = group.GroupEpoch(g.Epoch), group.GroupEpoch(g.AssignmentEpoch)
	result.Info.Status = groupStatuses[g.State]
	for i := range g.Members {
		result.Info.Members = append(result.Info.Members, convertMember(&g.Members[i], result.Info.AssignmentEpoch))
	}
	slices.SortFunc(result.Info.Members, func(x, y group.MemberInfo) int { return strings.Compare(x.ID, y.ID) })
	return result, nil
}

var groupStatuses = map[string]group.Status{
	"Assigning": group.Assigning, "Reconciling": group.Reconciling, "Stable": group.Settled,
}

// convertMember converts the description of a member. Kafka does not report the member's
// reconciliation state, so it is derived from the assignments and the group's assignment epoch.
func convertMember(m *kmsg.ConsumerGroupDescribeResponseGroupMember, epoch group.GroupEpoch) group.MemberInfo {
	ids := func(a kmsg.Assignment) (all []partition.ID) {
		for _, t := range a.TopicPartitions {
			for _, p := range t.Partitions {
				all = append(all, partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p)})
			}
		}
		slices.SortFunc(all, offsets.CompareID)
		return all
	}
	info := group.MemberInfo{
		ID: m.MemberID, Client: m.ClientID, Rack: stringOrEmpty(m.RackID), Epoch: group.MemberEpoch(m.MemberEpoch),
		Topics: m.SubscribedTopics, Assigned: ids(m.Assignment), Target: ids(m.TargetAssignment),
	}
	mustRevoke := slices.ContainsFunc(info.Assigned, func(id partition.ID) bool { return !slices.Contains(info.Target, id) })
	if mustRevoke {
		info.State = group.Unrevoked
	} else if group.GroupEpoch(info.Epoch) != epoch || len(info.Assigned) < len(info.Target) {
		info.State = group.Unreleased
	}
	return info
}

func (l *clusterConn) listGroups(ctx context.Context, _ group.ListRequest) (group.ListResponse, error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, l.client) // franz-go queries all brokers
	if err != nil {
		return group.ListResponse{}, err
	}
	result := group.ListResponse{Code: toSamsaErrorCode(resp.ErrorCode)}
	for _, g := range resp.Groups {
		result.Groups = append(result.Groups, g.Group)
	}
	slices.Sort(result.Groups)
	return result, nil
}

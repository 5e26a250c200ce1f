package remote

import (
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file describes the types of groups that Kafka 4.0 lacks: share groups and Streams groups.

// describeNewerGroup describes a share group or a Streams group, without its offsets.
func (l *clusterConn) describeNewerGroup(ctx context.Context, name string) (groupDescription, error) {
	result, err := l.describeShareGroup(ctx, name)
	if err == nil && result.isOfOtherType() {
		result, err = l.describeStreamsGroup(ctx, name)
	}
	if err == nil && !result.isOfOtherType() {
		return result, nil
	}
	// The error may only mean that the broker lacks the request. franz-go does not export that one.
	if err != nil && l.mayHaveNewerGroup(ctx, name) {
		return groupDescription{}, err
	}
	return groupDescription{Code: partition.UnknownGroup}, nil
}

// isOfOtherType reports whether Kafka has no group of the requested type, or has disabled that type.
func (g groupDescription) isOfOtherType() bool {
	return g.Code == partition.UnknownGroup || g.Code == partition.Unsupported
}

// mayHaveNewerGroup returns false if Kafka lists no share group or Streams group of that name.
func (l *clusterConn) mayHaveNewerGroup(ctx context.Context, name string) bool {
	req := kmsg.NewPtrListGroupsRequest()
	req.TypesFilter = []string{"share", "streams"}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil || resp.ErrorCode != 0 {
		return true
	}
	return slices.ContainsFunc(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == name })
}

func (l *clusterConn) describeShareGroup(ctx context.Context, name string) (groupDescription, error) {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs = []string{name}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return groupDescription{}, err
	}
	if len(resp.Groups) != 1 {
		return groupDescription{}, errMismatchedResponse
	}
	g := &resp.Groups[0]
	info := group.Info{
		Share: true, Assignor: share.AssignorName, Status: groupStatuses[g.GroupState],
		Epoch: group.GroupEpoch(g.GroupEpoch), AssignmentEpoch: group.GroupEpoch(g.AssignmentEpoch),
	}
	for _, m := range g.Members {
		var assigned []partition.ID
		for _, t := range m.Assignment.TopicPartitions {
			assigned = append(assigned, partitionIDs(t.TopicID, t.Partitions)...)
		}
		slices.SortFunc(assigned, offsets.CompareID)
		info.Members = append(info.Members, group.MemberInfo{
			ID: m.MemberID, Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/"), Rack: stringOrEmpty(m.RackID),
			Epoch: group.MemberEpoch(m.MemberEpoch), Topics: m.SubscribedTopicNames, Assigned: assigned, Target: assigned,
		})
	}
	return groupDescription{DescribeResponse: newDescribeResponse(g.ErrorCode, info)}, nil
}

// fetchShareOffsets returns the oldest unfinished record of a share group in each partition that
// it has started to read. It also returns the other partitions of its topics.
func (l *clusterConn) fetchShareOffsets(ctx context.Context, name string) (result offsets.FetchResponse, unstarted []partition.ID, err error) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: name}}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return result, nil, err
	}
	if len(resp.Groups) != 1 {
		return result, nil, errMismatchedResponse
	}
	result.Code = toSamsaErrorCode(resp.Groups[0].ErrorCode)
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			id := partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p.Partition)}
			switch {
			case p.ErrorCode != 0:
				result.Code = toSamsaErrorCode(p.ErrorCode)
			case p.StartOffset < 0:
				unstarted = append(unstarted, id)
			default:
				commit := offsets.Commit{Offset: log.Offset(p.StartOffset), Epoch: log.NoEpoch}
				result.Partitions = append(result.Partitions, offsets.FetchAnswer{ID: id, Found: true, Commit: commit})
			}
		}
	}
	slices.SortFunc(result.Partitions, func(x, y offsets.FetchAnswer) int { return offsets.CompareID(x.ID, y.ID) })
	slices.SortFunc(unstarted, offsets.CompareID)
	return result, unstarted, nil
}

// describeStreamsGroup gives each member the source topics of the whole topology.
func (l *clusterConn) describeStreamsGroup(ctx context.Context, name string) (groupDescription, error) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = []string{name}
	resp, err := sendToCoordinator(ctx, l, groupKey(name), req, func(resp *kmsg.StreamsGroupDescribeResponse) int16 {
		if len(resp.Groups) != 1 {
			return 0
		}
		return resp.Groups[0].ErrorCode
	})
	if err != nil {
		return groupDescription{}, err
	}
	if len(resp.Groups) != 1 {
		return groupDescription{}, errMismatchedResponse
	}
	g := &resp.Groups[0]
	var topics []string
	bySubtopology := make(map[string][]string)
	if g.Topology != nil {
		for _, s := range g.Topology.Subtopologies {
			topics = append(topics, s.SourceTopics...)
			bySubtopology[s.SubtopologyID] = s.SourceTopics
		}
	}
	info := group.Info{Status: groupStatuses[g.State], Epoch: group.GroupEpoch(g.Epoch), AssignmentEpoch: group.GroupEpoch(g.AssignmentEpoch)}
	for _, m := range g.Members {
		var assigned []partition.ID
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, source := range bySubtopology[tasks.SubtopologyID] {
				t, _ := l.metadata.topicByName(source)
				lacksPartition := func(id partition.ID) bool { return int(id.Partition) >= len(t.Partitions) }
				assigned = append(assigned, slices.DeleteFunc(partitionIDs(t.ID, tasks.Partitions), lacksPartition)...)
			}
		}
		slices.SortFunc(assigned, offsets.CompareID)
		info.Members = append(info.Members, group.MemberInfo{
			ID: m.MemberID, Instance: stringOrEmpty(m.InstanceID), Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/"),
			Rack: stringOrEmpty(m.RackID), Epoch: group.MemberEpoch(m.MemberEpoch), Topics: topics, Assigned: assigned, Target: assigned,
		})
	}
	return groupDescription{DescribeResponse: newDescribeResponse(g.ErrorCode, info)}, nil
}

package remote

import (
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A groupDescription is the response to a describe request, with the facts that [group.Info] lacks.
type groupDescription struct {
	group.DescribeResponse
	patterns     []string // the members' regular expressions, which match whole names
	topicsHidden bool     // a member's subscription is unknown, as during a classic rebalance
	hadConsumers bool     // consumers have joined the group, instead of assigning themselves partitions
}

// describeGroup returns the members and committed offsets of a group. Kafka may report a group that
// only has committed offsets as unknown, so the offsets are fetched in that case too.
func (l *clusterConn) describeGroup(ctx context.Context, r group.DescribeRequest) (group.DescribeResponse, error) {
	described, err := l.describeMembers(ctx, r.Group)
	result := described.DescribeResponse
	if err != nil || (isErrorExcept(result.Code, partition.UnknownGroup) && !result.Info.MembersHidden) {
		return result, err
	}
	var commits offsets.FetchResponse
	if result.Info.Share {
		commits, result.Info.Unstarted, err = l.fetchShareOffsets(ctx, r.Group)
	} else {
		commits, err = l.fetchOffsets(ctx, offsets.FetchRequest{Group: r.Group, MemberEpoch: offsets.NoMember})
	}
	switch {
	case err != nil:
		return result, err
	case isErrorExcept(commits.Code):
		return group.DescribeResponse{Code: commits.Code}, nil
	case result.Info.MembersHidden:
		result.Info.Commits = commits.Partitions
		return result, nil
	case len(result.Info.Members)+len(result.Info.Unstarted)+len(commits.Partitions)+len(commits.Pending) == 0:
		return group.DescribeResponse{Code: partition.UnknownGroup}, nil
	}
	result.Code, result.Info.Group, result.Info.Commits = partition.OK, r.Group, commits.Partitions
	slices.SortFunc(result.Info.Members, func(x, y group.MemberInfo) int { return strings.Compare(x.ID, y.ID) })
	if described.hadConsumers && len(result.Info.Members) == 0 {
		result.Info.Unstarted = l.unstartedPartitions(commits.Partitions)
	}
	return result, nil
}

// unstartedPartitions returns [group.Info.Unstarted] for a stopped group. Kafka forgets its
// subscriptions, so it is assumed to read all of each topic in which it has a commit.
func (l *clusterConn) unstartedPartitions(commits []offsets.FetchAnswer) (unstarted []partition.ID) {
	committed := make(map[partition.ID]bool, len(commits))
	topics := make(map[partition.UUID]bool)
	for _, c := range commits {
		committed[c.ID] = true
		if !deploy.IsRetired(c.Commit.Metadata) { // otherwise another group reads the topic
			topics[c.ID.Topic] = true
		}
	}
	for topic := range topics {
		t, _ := l.metadata.topicByID(topic)
		for n := range partition.PartitionID(len(t.Partitions)) {
			id := partition.ID{Topic: topic, Partition: n}
			if !committed[id] {
				unstarted = append(unstarted, id)
			}
		}
	}
	slices.SortFunc(unstarted, offsets.CompareID)
	return unstarted
}

// describeMembers describes a group without its offsets. Each group protocol has its own request, to
// which the groups of the other protocols are unknown.
func (l *clusterConn) describeMembers(ctx context.Context, name string) (groupDescription, error) {
	result, err := l.describeConsumerGroup(ctx, name)
	if err == nil && result.Code == partition.UnknownGroup {
		result, err = l.describeClassicGroup(ctx, name)
	}
	if err == nil && result.Code == partition.UnknownGroup {
		return l.describeNewerGroup(ctx, name)
	}
	return result, err
}

// newDescribeResponse combines the error code of a described group with its members. Kafka denies
// the description as a whole if a member has a topic that the client may not describe.
func newDescribeResponse(errorCode int16, info group.Info) group.DescribeResponse {
	info.MembersHidden = errorCode == kerr.TopicAuthorizationFailed.Code
	if errorCode != 0 && !info.MembersHidden {
		info = group.Info{}
	}
	return group.DescribeResponse{Code: toSamsaErrorCode(errorCode), Info: info}
}

func partitionIDs(topic partition.UUID, numbers []int32) []partition.ID {
	ids := make([]partition.ID, len(numbers))
	for i, n := range numbers {
		ids[i] = partition.ID{Topic: topic, Partition: partition.PartitionID(n)}
	}
	return ids
}

// groupStatuses maps the group states of all protocols. Any other state means that the group is
// empty.
var groupStatuses = map[string]group.Status{
	"Assigning": group.Assigning, "Reconciling": group.Reconciling, "Stable": group.Settled,
	"PreparingRebalance": group.Assigning, "CompletingRebalance": group.Reconciling, "NotReady": group.Assigning,
}

func (l *clusterConn) describeConsumerGroup(ctx context.Context, name string) (groupDescription, error) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{name}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return groupDescription{}, err
	}
	if len(resp.Groups) != 1 {
		return groupDescription{}, errMismatchedResponse
	}
	g := &resp.Groups[0]
	info := group.Info{Status: groupStatuses[g.State], Epoch: group.GroupEpoch(g.Epoch), AssignmentEpoch: group.GroupEpoch(g.AssignmentEpoch), Assignor: g.AssignorName}
	described := groupDescription{hadConsumers: g.Epoch > 0}
	for i := range g.Members {
		m := &g.Members[i]
		info.Members = append(info.Members, convertMember(m, info.AssignmentEpoch))
		if pattern := stringOrEmpty(m.SubscribedTopicRegex); pattern != "" {
			described.patterns = append(described.patterns, pattern)
		}
	}
	described.DescribeResponse = newDescribeResponse(g.ErrorCode, info)
	return described, nil
}

// convertMember converts the description of a member. Kafka does not report the member's
// reconciliation state, so it is derived from the assignments and the group's assignment epoch.
func convertMember(m *kmsg.ConsumerGroupDescribeResponseGroupMember, epoch group.GroupEpoch) group.MemberInfo {
	ids := func(a kmsg.Assignment) (all []partition.ID) {
		for _, t := range a.TopicPartitions {
			all = append(all, partitionIDs(t.TopicID, t.Partitions)...)
		}
		slices.SortFunc(all, offsets.CompareID)
		return all
	}
	info := group.MemberInfo{
		ID: m.MemberID, Instance: stringOrEmpty(m.InstanceID), Away: group.MemberEpoch(m.MemberEpoch) == group.LeaveForNow,
		Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/"), Rack: stringOrEmpty(m.RackID), Epoch: group.MemberEpoch(m.MemberEpoch),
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

func (l *clusterConn) describeClassicGroup(ctx context.Context, name string) (groupDescription, error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{name}
	resp, err := req.RequestWith(ctx, l.client)
	if err != nil {
		return groupDescription{}, err
	}
	if len(resp.Groups) != 1 {
		return groupDescription{}, errMismatchedResponse
	}
	g := &resp.Groups[0]
	info := group.Info{Status: groupStatuses[g.State], Assignor: g.Protocol}
	isConsumer := g.ProtocolType == "consumer" // other types, such as Connect's, have their own formats
	described := groupDescription{hadConsumers: isConsumer}
	for _, m := range g.Members {
		member := group.MemberInfo{ID: m.MemberID, Instance: stringOrEmpty(m.InstanceID), Client: m.ClientID, Host: strings.TrimPrefix(m.ClientHost, "/")}
		topicsKnown := false
		if isConsumer {
			member.Topics, topicsKnown = classicSubscription(m.ProtocolMetadata)
			if member.Assigned, err = l.classicAssignment(ctx, m.MemberAssignment); err != nil {
				return groupDescription{}, err
			}
			member.Target = member.Assigned
		}
		described.topicsHidden = described.topicsHidden || !topicsKnown
		info.Members = append(info.Members, member)
	}
	described.DescribeResponse = newDescribeResponse(g.ErrorCode, info)
	return described, nil
}

// classicSubscription returns the topics in a member's metadata, which is empty during a rebalance.
func classicSubscription(encoded []byte) (topics []string, ok bool) {
	var metadata kmsg.ConsumerMemberMetadata
	if metadata.ReadFrom(encoded) != nil {
		return nil, false
	}
	return metadata.Topics, true
}

// classicAssignment returns the partitions in a member's assignment, which is empty during a
// rebalance. It omits topics that this client cannot see.
func (l *clusterConn) classicAssignment(ctx context.Context, encoded []byte) (ids []partition.ID, err error) {
	var assignment kmsg.ConsumerMemberAssignment
	if valid := assignment.ReadFrom(encoded) == nil; !valid {
		return nil, nil
	}
	for _, t := range assignment.Topics {
		topic, found := l.metadata.topicByName(t.Topic)
		if !found { // it may be newer than the cached metadata
			if err := l.metadata.refresh(ctx); err != nil {
				return nil, err
			}
			if topic, found = l.metadata.topicByName(t.Topic); !found {
				continue
			}
		}
		ids = append(ids, partitionIDs(topic.ID, t.Partitions)...)
	}
	slices.SortFunc(ids, offsets.CompareID)
	return ids, nil
}

package groups

import (
	"cmp"
	"slices"
	"strings"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicStateNames maps a group's status to its state in the classic protocol.
var classicStateNames = map[group.Status]string{
	group.Empty:       "Empty",
	group.Assigning:   "PreparingRebalance",
	group.Reconciling: "CompletingRebalance",
	group.Settled:     "Stable",
}

// consumerStateNames maps a group's status to its state in the consumer protocol (KIP-848).
var consumerStateNames = map[group.Status]string{
	group.Empty: "Empty", group.Assigning: "Assigning", group.Reconciling: "Reconciling", group.Settled: "Stable",
}

// clientAssignedProtocolType returns the protocol type of a client-assigned group, such as
// "connect", from the coordinator's description. It returns "" for any other group.
func clientAssignedProtocolType(info group.Info) string {
	for _, m := range info.Members {
		if m.Instance == proxyInstanceID && !m.Away {
			return m.Client
		}
	}
	return ""
}

// FillListGroupsEntry fills in a group's entry in a ListGroups response. info is the coordinator's
// description of the group, or nil if that is unavailable, in which case the state stays empty.
func FillListGroupsEntry(info *group.Info, out *kmsg.ListGroupsResponseGroup) {
	out.ProtocolType = consumerProtocolType
	if info != nil {
		out.GroupState = classicStateNames[info.Status]
		out.ProtocolType = cmp.Or(clientAssignedProtocolType(*info), consumerProtocolType)
	}
}

// DescribeClassicGroup fills in the DescribeGroups entry of the group out.Group, given the
// coordinator's description. Only the listener that runs a client-assigned group knows its members,
// so any other responds with NOT_COORDINATOR.
func (mgr *Manager) DescribeClassicGroup(info group.Info, out *kmsg.DescribeGroupsResponseGroup) {
	if p := mgr.findGroupProxy(out.Group); p != nil {
		p.describeGroup(out)
		return
	}
	if clientAssignedProtocolType(info) != "" {
		out.ErrorCode = errcode.NotCoordinator
		return
	}
	out.State, out.ProtocolType = classicStateNames[info.Status], consumerProtocolType
	out.Protocol = cmp.Or(info.Assignor, "uniform")
	for _, m := range info.Members {
		out.Members = append(out.Members, mgr.describeClassicMember(m))
	}
}

// DescribeConsumerGroup fills in a ConsumerGroupDescribe entry, given the coordinator's
// description. It works for members of any protocol, but not for a client-assigned group.
func (mgr *Manager) DescribeConsumerGroup(info group.Info, out *kmsg.ConsumerGroupDescribeResponseGroup) {
	if clientAssignedProtocolType(info) != "" {
		out.ErrorCode = errcode.GroupIDNotFound // makes tools fall back to DescribeGroups
		return
	}
	out.State, out.AssignorName = consumerStateNames[info.Status], info.Assignor
	out.Epoch, out.AssignmentEpoch = int32(info.Epoch), int32(info.AssignmentEpoch)
	for _, m := range info.Members {
		out.Members = append(out.Members, mgr.describeConsumerMember(m))
	}
}

func (mgr *Manager) describeClassicMember(m group.MemberInfo) kmsg.DescribeGroupsResponseGroupMember {
	out := kmsg.NewDescribeGroupsResponseGroupMember()
	out.MemberID = m.ID
	out.ClientID = m.Client
	out.InstanceID = nilIfEmpty(m.Instance)
	out.ClientHost = mgr.clientHost(m.ID)
	sub := kmsg.NewConsumerMemberMetadata()
	sub.Topics = slices.DeleteFunc(slices.Clone(m.Topics), isTopicPattern)
	out.ProtocolMetadata, out.MemberAssignment = sub.AppendTo(nil), mgr.encodeAssignment(m.Assigned, 0)
	return out
}

func (mgr *Manager) describeConsumerMember(m group.MemberInfo) kmsg.ConsumerGroupDescribeResponseGroupMember {
	const consumer = 1 // the MemberType of the consumer protocol
	out := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	out.MemberID, out.ClientID, out.MemberEpoch, out.MemberType = m.ID, m.Client, int32(m.Epoch), consumer
	names, pattern := splitSubscription(m.Topics)
	if out.SubscribedTopics = names; pattern != nil {
		out.SubscribedTopicRegex = nilIfEmpty(strings.TrimSuffix(strings.TrimPrefix(pattern.String(), topicPatternPrefix), topicPatternSuffix))
	}
	out.InstanceID, out.RackID, out.ClientHost = nilIfEmpty(m.Instance), nilIfEmpty(m.Rack), mgr.clientHost(m.ID)
	out.Assignment.TopicPartitions = mgr.describePartitions(slices.Concat(m.Assigned, m.Revoking))
	out.TargetAssignment.TopicPartitions = mgr.describePartitions(m.Target)
	return out
}

// describePartitions converts partition IDs for a ConsumerGroupDescribe response.
func (mgr *Manager) describePartitions(ids []partition.ID) []kmsg.AssignmentTopicPartition {
	var all []kmsg.AssignmentTopicPartition
	for _, t := range mgr.groupByTopic(ids) {
		topic := kmsg.NewAssignmentTopicPartition()
		topic.TopicID, topic.Topic, topic.Partitions = t.id, t.name, t.partitions
		all = append(all, topic)
	}
	return all
}

// clientHost returns the address of a member's client, or "" if another listener serves the client.
func (mgr *Manager) clientHost(id string) string {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if m := mgr.members[id]; m != nil {
		return m.clientHost
	}
	return ""
}

// A Summary describes a group in Kafka's terms.
type Summary struct {
	Type         string // "classic" or "consumer"
	State        string
	ProtocolType string // for example "consumer" or "connect"; empty for a group that has only commits
}

// Summarize returns the summary of a group, given the coordinator's description.
func Summarize(info group.Info) Summary {
	return Summary{Type: "classic", State: classicStateNames[info.Status], ProtocolType: cmp.Or(clientAssignedProtocolType(info), consumerProtocolType)}
}

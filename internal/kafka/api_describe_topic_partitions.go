package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// modernStates has the names that Kafka's new group protocol has for the status of a group.
var modernStates = map[group.Status]string{
	group.Empty: "Empty", group.Assigning: "Assigning", group.Reconciling: "Reconciling", group.Settled: "Stable",
}

// describeModern shows the members of groups, what they have, and what they shall have. It does so for members of
// each protocol, because all groups are the same here but led ones.
func (c *conn) describeModern(ctx context.Context, r *kmsg.ConsumerGroupDescribeRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrConsumerGroupDescribeResponse()
	r.Groups = distinct(r.Groups, itself)
	a.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(r.Groups))
	each(len(r.Groups), func(i int) {
		x := &a.Groups[i]
		x.Default()
		x.Group = r.Groups[i]
		in, code := c.groupFor(ctx, x.Group)
		if code == 0 && ledKind(in) != "" {
			code = groupNotFound // tools then ask for a group of the classic protocol
		}
		if x.ErrorCode = code; code != 0 {
			return
		}
		x.State, x.Epoch, x.AssignmentEpoch, x.AssignorName = modernStates[in.Status], int32(in.Epoch), int32(in.AssignmentEpoch), in.Assignor
		for _, m := range in.Members {
			x.Members = append(x.Members, c.l.describeModernMember(m))
		}
	})
	return a
}

func (l *Listener) describeModernMember(m group.MemberInfo) kmsg.ConsumerGroupDescribeResponseGroupMember {
	const consumer = 1 // a member of the new protocol
	y := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	y.MemberID, y.ClientID, y.MemberEpoch, y.MemberType = m.ID, m.Client, int32(m.Epoch), consumer
	names, pattern := subscribed(m.Topics)
	if y.SubscribedTopics = names; pattern != nil {
		y.SubscribedTopicRegex = unlessEmpty(strings.TrimSuffix(strings.TrimPrefix(pattern.String(), patternBegin), patternEnd))
	}
	y.InstanceID, y.RackID, y.ClientHost = unlessEmpty(m.Instance), unlessEmpty(m.Rack), l.hostOf(m.ID)
	y.Assignment.TopicPartitions = l.placesOf(slices.Concat(m.Assigned, m.Revoking))
	y.TargetAssignment.TopicPartitions = l.placesOf(m.Target)
	return y
}

func (l *Listener) placesOf(ids []partition.ID) []kmsg.AssignmentTopicPartition {
	var all []kmsg.AssignmentTopicPartition
	for _, t := range l.named(ids) {
		x := kmsg.NewAssignmentTopicPartition()
		x.TopicID, x.Topic, x.Partitions = t.id, t.name, t.partitions
		all = append(all, x)
	}
	return all
}

// mostPartitions is how many partitions one answer of describePartitions has, as in Kafka.
const mostPartitions = 2000

// describePartitions shows topics by name, in several answers if they have many partitions. Each answer says where
// the next one begins.
func (c *conn) describePartitions(ctx context.Context, r *kmsg.DescribeTopicPartitionsRequest) kmsg.Response {
	a := kmsg.NewPtrDescribeTopicPartitionsResponse()
	var names []string
	for _, q := range distinct(r.Topics, func(q kmsg.DescribeTopicPartitionsRequestTopic) string { return q.Topic }) {
		names = append(names, q.Topic)
	}
	if len(r.Topics) == 0 {
		c.l.refresh(ctx)
		for _, t := range c.l.router.View.Topics() {
			names = append(names, t.Config.Name)
		}
	}
	slices.Sort(names)
	nodes, left := c.l.online(), min(max(int(r.ResponsePartitionLimit), 1), mostPartitions)
	for _, name := range names {
		from := 0
		if r.Cursor != nil {
			switch strings.Compare(name, r.Cursor.Topic) {
			case -1:
				continue
			case 0:
				from = max(int(r.Cursor.Partition), 0)
			}
		}
		if left == 0 {
			a.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name}
			return a
		}
		t, code := c.l.find(ctx, name)
		x := kmsg.NewDescribeTopicPartitionsResponseTopic()
		all := c.l.describe(nodes, t)
		x.Topic, x.TopicID, x.IsInternal, x.ErrorCode = &name, all.TopicID, all.IsInternal, code
		for i := from; i < len(all.Partitions); i++ {
			if left == 0 {
				a.Topics = append(a.Topics, x)
				a.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: int32(i)}
				return a
			}
			left--
			p, y := all.Partitions[i], kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
			y.Partition, y.LeaderID, y.LeaderEpoch, y.Replicas, y.ISR, y.OfflineReplicas = p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, p.OfflineReplicas
			if t.Partitions[i].Leader == partition.NoBroker { // only tools ask here, and operators look for such partitions
				y.LeaderID = -1
			}
			y.EligibleLeaderReplicas, y.LastKnownELR = numbersOf(t.Partitions[i].ELR), numbersOf(t.Partitions[i].LastKnownELR)
			x.Partitions = append(x.Partitions, y)
		}
		a.Topics = append(a.Topics, x)
	}
	return a
}

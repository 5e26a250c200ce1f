package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTopicPartitions, version 0.
//
// Describes the requested topics or all of them, sorted by name and split into pages. Each response
// has a cursor to the next page. Only ACLs restrict it. Unlike Metadata, it reports leader -1 for
// a partition without a leader.

// maxPartitionsPerPage limits the partitions in one DescribeTopicPartitions response, as in Kafka.
const maxPartitionsPerPage = 2000

func (c *conn) handleDescribeTopicPartitions(ctx context.Context, req *kmsg.DescribeTopicPartitionsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	var names []string
	for _, reqTopic := range distinctBy(req.Topics, func(reqTopic kmsg.DescribeTopicPartitionsRequestTopic) string { return reqTopic.Topic }) {
		names = append(names, reqTopic.Topic)
	}
	if len(req.Topics) == 0 {
		c.listener.refreshMetadata(ctx)
		for _, t := range c.listener.router.View.Topics() {
			if c.aclAllows(onTopic(acl.Describe, t.Config.Name)) {
				names = append(names, t.Config.Name)
			}
		}
	}
	slices.Sort(names)
	nodes, left := c.listener.advertisedBrokers(), min(max(int(req.ResponsePartitionLimit), 1), maxPartitionsPerPage)
	for _, name := range names {
		from := 0
		if req.Cursor != nil {
			switch strings.Compare(name, req.Cursor.Topic) {
			case -1:
				continue
			case 0:
				from = max(int(req.Cursor.Partition), 0)
			}
		}
		if left == 0 {
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name}
			return resp
		}
		respTopic := kmsg.NewDescribeTopicPartitionsResponseTopic()
		if respTopic.Topic, respTopic.ErrorCode = &name, c.checkACL(onTopic(acl.Describe, name)); respTopic.ErrorCode != 0 {
			resp.Topics = append(resp.Topics, respTopic)
			continue
		}
		t, code := c.listener.topicByName(ctx, name)
		from = min(from, len(t.Partitions))
		onPage := t
		onPage.Partitions = t.Partitions[from:min(from+left, len(t.Partitions))]
		page := c.listener.topicMetadata(nodes, onPage)
		respTopic.TopicID = page.TopicID
		respTopic.IsInternal = page.IsInternal
		respTopic.ErrorCode = code
		respTopic.AuthorizedOperations = c.authorizedOperations(acl.Topic, name)
		for i := from; i < len(t.Partitions); i++ {
			if left == 0 {
				resp.Topics = append(resp.Topics, respTopic)
				resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name, Partition: int32(i)}
				return resp
			}
			left--
			p, respPart := page.Partitions[i-from], kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
			respPart.Partition = int32(i)
			respPart.LeaderID = p.Leader
			respPart.LeaderEpoch = p.LeaderEpoch
			respPart.Replicas = p.Replicas
			respPart.ISR = p.ISR
			respPart.OfflineReplicas = p.OfflineReplicas
			// Only tools send this request, and operators use them to find offline partitions.
			if t.Partitions[i].Leader == partition.NoBroker {
				respPart.LeaderID = -1
			}
			respPart.EligibleLeaderReplicas = toInt32s(t.Partitions[i].ELR)
			respPart.LastKnownELR = toInt32s(t.Partitions[i].LastKnownELR)
			respTopic.Partitions = append(respTopic.Partitions, respPart)
		}
		resp.Topics = append(resp.Topics, respTopic)
	}
	return resp
}

package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddPartitionsToTxn, versions 0 to 3.
//
// Adds partitions to a producer's transaction, all or none, and opens one if necessary. It requires
// OpTransact, and OpWrite on the topics. Only Kafka's brokers send the later versions.

func (c *conn) handleAddPartitionsToTxn(ctx context.Context, req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	if req.Version >= firstBatchedAddPartitionsVersion {
		return c.handleBatchedAddPartitionsToTxn(ctx, req)
	}
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	resp.Topics = make([]kmsg.AddPartitionsToTxnResponseTopic, len(req.Topics))
	nameCode := c.checkTransactionalID(ctx, c.useOf(req.TransactionalID))
	var participants []txn.Participant
	var results []*int16 // the error codes of the valid partitions in resp
	allValid := nameCode == 0
	for i, reqTopic := range req.Topics {
		respTopic := &resp.Topics[i]
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.AddPartitionsToTxnResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := partition.Topic{}, nameCode
		switch {
		case code != 0:
		case cluster.CheckNotInternal(reqTopic.Topic) != nil:
			code = errcode.TopicAuthorizationFailed
		default:
			topic, code = unknownIfInvalid(c.authorizedTopic(ctx, onTopic(acl.Write, reqTopic.Topic)))
		}
		for k, n := range reqTopic.Partitions {
			respPart := &respTopic.Partitions[k]
			if respPart.Partition, respPart.ErrorCode = n, partitionError(topic, n, code); respPart.ErrorCode != 0 {
				allValid = false
				continue
			}
			participants = append(participants, txn.Participant{Partition: partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}})
			results = append(results, &respPart.ErrorCode)
		}
	}
	code := errcode.OperationNotAttempted
	if allValid && len(participants) > 0 {
		participants = distinctBy(participants, func(p txn.Participant) partition.ID { return p.Partition })
		code = c.listener.joinTransaction(ctx, req, req.TransactionalID, txn.Identity{ID: req.ProducerID, Epoch: req.ProducerEpoch}, participants)
	}
	for _, result := range results {
		*result = code
	}
	return resp
}

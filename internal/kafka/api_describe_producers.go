package kafka

import (
	"context"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeProducers, version 0.
//
// Lists the idempotent and transactional producers that each partition's leader remembers, and requires
// OpRead on the topic. Samsa has no coordinator epoch, so that field is -1.

// maxDescribedProducers limits the producers in one response, and is divided among its partitions. A
// partition that exceeds its share lists the open transactions first.
const maxDescribedProducers = 100_000

func (c *conn) handleDescribeProducers(ctx context.Context, req *kmsg.DescribeProducersRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrDescribeProducersResponse()
	partitions := 0
	for _, t := range req.Topics {
		partitions += len(t.Partitions)
	}
	limit := int32(max(maxDescribedProducers/max(partitions, 1), 1))
	var batch requestBatch
	for _, reqTopic := range distinctBy(req.Topics, func(t kmsg.DescribeProducersRequestTopic) string { return t.Topic }) {
		needed := onTopic(acl.Read, reqTopic.Topic)
		topic, code := c.authorizedTopic(ctx, needed)
		numbers := distinctBy(reqTopic.Partitions, func(n int32) int32 { return n })
		parts := make([]kmsg.DescribeProducersResponseTopicPartition, len(numbers))
		batch.add(len(numbers), func(k int) {
			p := &parts[k]
			if p.Partition, p.ErrorCode = numbers[k], partitionError(topic, numbers[k], code); p.ErrorCode == 0 {
				p.ActiveProducers, p.ErrorCode = c.listener.activeProducers(ctx, reqTopic.Topic, partition.PartitionID(p.Partition), limit)
			} else {
				p.ErrorMessage = c.denialMessage(needed)
			}
		})
		resp.Topics = append(resp.Topics, kmsg.DescribeProducersResponseTopic{Topic: reqTopic.Topic, Partitions: parts})
	}
	batch.run()
	return resp
}

type activeProducer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

// activeProducers describes up to limit producers of a partition, or returns an error code.
func (l *Listener) activeProducers(ctx context.Context, topic string, n partition.PartitionID, limit int32) (all []activeProducer, code int16) {
	var info partition.InfoResponse
	err := l.router.AskLeader(ctx, topic, n, func(id partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		info, err = l.router.Info(ctx, leader, partition.InfoRequest{ID: id, Producers: limit})
		return info.Code, err
	})
	if err != nil {
		return nil, errcode.FromSamsaCode(codeOfError(err))
	}
	for _, p := range info.Producers {
		all = append(all, activeProducer{
			ProducerID: p.ID, ProducerEpoch: int32(p.Epoch), LastSequence: p.LastSequence,
			LastTimestamp: p.LastTimestamp, CoordinatorEpoch: -1, CurrentTxnStartOffset: int64(p.TransactionFirst),
		})
	}
	return all, 0
}

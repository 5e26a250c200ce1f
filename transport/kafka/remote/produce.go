package remote

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produce forwards a batch unchanged, because Samsa uses Kafka's batch format. That includes the
// producer ID and sequence numbers, so Kafka deduplicates retries.
func (l *clusterConn) produce(ctx context.Context, to transport.Addr, r partition.ProduceRequest, batch log.Batch) (partition.ProduceResponse, error) {
	if err := l.checkBroker(to); err != nil {
		return partition.ProduceResponse{}, err
	}
	if !isFromAppender(ctx) && !l.sequencer.admit(time.Now(), r.ID, batch) {
		return partition.ProduceResponse{Code: partition.OutOfSequence, Epoch: r.Epoch}, nil // resent once it is the oldest
	}
	acks := kgo.AllISRAcks()
	if r.Acks != partition.AcksAll {
		acks = kgo.LeaderAck() // even for AcksNone, because Kafka sends no response for acks=0
	}
	req := kmsg.NewPtrProduceRequest()
	req.TimeoutMillis = r.TimeoutMs
	t, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	t.Topic, t.TopicID = l.metadata.topicName(r.ID.Topic), r.ID.Topic
	if l.metadata.isBatchExpired(t.Topic, batch, time.Now()) {
		l.metadata.markStale() // another client may have increased the retention
		return partition.ProduceResponse{Code: partition.TimestampTooOld, Epoch: r.Epoch}, nil
	}
	p.Partition, p.Records = int32(r.ID.Partition), batch
	if r.Transaction != "" {
		req.TransactionID, p.Records = &r.Transaction, withKafkaProducerID(batch)
	}
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := l.pool.produce(ctx, to, acks, req)
	if err != nil {
		return partition.ProduceResponse{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return partition.ProduceResponse{}, errMismatchedResponse
	}
	got := resp.Topics[0].Partitions[0]
	result := partition.ProduceResponse{Code: toSamsaErrorCode(got.ErrorCode), First: log.Offset(got.BaseOffset), Epoch: r.Epoch}
	l.refreshMetadataIfStale(result.Code)
	switch result.Code {
	case partition.OK:
		l.sequencer.acknowledge(time.Now(), r.ID, batch)
		result.Start = log.Offset(max(got.LogStartOffset, 0))
		// For a duplicate, Kafka reports the batch's own maximum timestamp even without LogAppendTime.
		if topic, _ := l.metadata.topicByName(t.Topic); topic.Config.LogAppendTime || got.LogAppendTime != batch.MaxTimestamp() {
			result.AppendTime = max(got.LogAppendTime, 0)
		}
	case partition.NotLeader, partition.FencedEpoch:
		// Kafka also responds so if it loses the leadership while the appended batch waits for the
		// followers. The next leader may have the batch.
		result.Code = partition.Resigned
	case partition.StaleProducer:
		if r.Transaction != "" {
			result.Code = l.explainStaleEpoch(ctx, r.Transaction, txn.Identity{ID: batch.ProducerID(), Epoch: batch.ProducerEpoch()})
		}
	default:
	}
	return result, nil
}

// withKafkaProducerID returns b, or a copy with producer ID 0 if b has the alias of that.
func withKafkaProducerID(b log.Batch) log.Batch {
	if b.ProducerID() != aliasOfProducerZero {
		return b
	}
	b = slices.Clone(b)
	batchheader.SetProducerID(b, 0)
	return b
}

// refreshMetadataIfStale requests a refresh if c indicates stale metadata.
func (l *clusterConn) refreshMetadataIfStale(c partition.Code) {
	if c == partition.NotLeader || c == partition.FencedEpoch || c == partition.UnknownTopic {
		l.metadata.markStale()
	}
}

package remote

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produce forwards a batch unchanged, because Samsa uses Kafka's batch format. That includes the
// producer ID and sequence numbers, so Kafka deduplicates retries.
func (l *clusterConn) produce(ctx context.Context, to transport.Addr, r partition.ProduceRequest, batch []byte) (partition.ProduceResponse, error) {
	b, err := l.brokerAt(to)
	if err != nil {
		return partition.ProduceResponse{}, err
	}
	req := kmsg.NewPtrProduceRequest()
	req.TimeoutMillis = r.TimeoutMs
	// Kafka sends no response for acks=0, so AcksNone is mapped to acks=1. Note that franz-go
	// overwrites this field with the RequiredAcks option of its client.
	if req.Acks = 1; r.Acks == partition.AcksAll {
		req.Acks = -1
	}
	t, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	t.Topic, t.TopicID = l.metadata.topicName(r.ID.Topic), r.ID.Topic
	if l.metadata.isBatchExpired(t.Topic, batch, time.Now()) {
		l.metadata.markStale() // another client may have increased the retention
		return partition.ProduceResponse{Code: partition.TimestampTooOld, Epoch: r.Epoch}, nil
	}
	p.Partition, p.Records = int32(r.ID.Partition), batch
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := sendRequest[*kmsg.ProduceResponse](ctx, b, req)
	if err != nil {
		return partition.ProduceResponse{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return partition.ProduceResponse{}, errMismatchedResponse
	}
	got := resp.Topics[0].Partitions[0]
	result := partition.ProduceResponse{Code: toSamsaErrorCode(got.ErrorCode), First: log.Offset(got.BaseOffset), Epoch: r.Epoch}
	if l.refreshMetadataIfStale(result.Code) {
		result.Epoch = r.Epoch + 1 // makes the client wait briefly for newer metadata
	}
	return result, nil
}

// refreshMetadataIfStale reports whether c indicates stale metadata, and if so requests a refresh.
func (l *clusterConn) refreshMetadataIfStale(c partition.Code) bool {
	switch c {
	case partition.NotLeader, partition.FencedEpoch, partition.UnknownTopic:
		l.metadata.markStale()
		return true
	default:
		return false
	}
}

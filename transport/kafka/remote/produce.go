package remote

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produce sends a batch as it is, because Samsa's batches have Kafka's format. They have the
// numbers by which Kafka, too, recognizes a batch that it has already.
func (l *link) produce(ctx context.Context, to transport.Addr, r partition.ProduceRequest, batch []byte) (partition.ProduceResponse, error) {
	b, err := l.at(to)
	if err != nil {
		return partition.ProduceResponse{}, err
	}
	req := kmsg.NewPtrProduceRequest()
	req.TimeoutMillis = r.TimeoutMs
	// Kafka answers nothing to a request without acks. So AcksNone waits for the leader too.
	if req.Acks = 1; r.Acks == partition.AcksAll {
		req.Acks = -1
	}
	t, p := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	t.Topic, t.TopicID = l.view.name(r.ID.Topic), r.ID.Topic
	if l.view.expired(t.Topic, batch, time.Now()) {
		l.view.old() // another program may have raised the retention
		return partition.ProduceResponse{Code: partition.TimestampTooOld, Epoch: r.Epoch}, nil
	}
	p.Partition, p.Records = int32(r.ID.Partition), batch
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := request[*kmsg.ProduceResponse](ctx, b, req)
	if err != nil {
		return partition.ProduceResponse{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return partition.ProduceResponse{}, errMisfit
	}
	got := resp.Topics[0].Partitions[0]
	a := partition.ProduceResponse{Code: code(got.ErrorCode), First: log.Offset(got.BaseOffset), Epoch: r.Epoch}
	if l.stale(a.Code) {
		a.Epoch = r.Epoch + 1 // the client waits a moment for metadata that are newer than its own
	}
	return a, nil
}

// stale asks for new metadata if an answer shows that the client's are old.
func (l *link) stale(c partition.Code) bool {
	switch c {
	case partition.NotLeader, partition.FencedEpoch, partition.UnknownTopic:
		l.view.old()
		return true
	default:
		return false
	}
}

package kafka

import (
	"cmp"
	"context"

	"github.com/samsalog/samsa/group/share"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareAcknowledge, versions 1 to 2.
//
// Acknowledges records without a fetch, or closes a share session. It requires the same permissions as ShareFetch.

func (c *conn) handleShareAcknowledge(ctx context.Context, req *kmsg.ShareAcknowledgeRequest) kmsg.Response {
	x := &shareExchange{group: req.GroupID, member: req.MemberID, epoch: req.ShareSessionEpoch, request: share.FetchRequest{Renews: req.IsRenewAck}}
	for _, t := range req.Topics {
		for _, listed := range t.Partitions {
			p := x.partition(partitionID(t.TopicID, listed.Partition))
			for _, b := range listed.AcknowledgementBatches {
				p.addAck(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
		}
	}
	resp := kmsg.NewPtrShareAcknowledgeResponse()
	if resp.ErrorCode, resp.ErrorMessage = c.exchange(ctx, x); resp.ErrorCode != 0 {
		return resp
	}
	resp.AcquisitionLockTimeoutMillis = x.lockMs
	for _, parts := range x.byTopic(func(*sharePartition) bool { return true }) {
		topic := kmsg.ShareAcknowledgeResponseTopic{TopicID: parts[0].ID.Topic}
		for _, p := range parts {
			out := kmsg.NewShareAcknowledgeResponseTopicPartition()
			out.Partition, out.ErrorCode = int32(p.ID.Partition), cmp.Or(p.ackCode, p.code)
			topic.Partitions = append(topic.Partitions, out)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareFetch, versions 1 to 2.
//
// Acknowledges and acquires records for a member of a share group, and requires OpJoin on the group and OpRead on each
// topic. Version 2 adds a strict limit on the records (KIP-1206), and the renewal of locks (KIP-1222). A fetch waits for
// at most maxFetchWait, and only until it has any record.

// acquireModeRecordLimit is the highest ShareAcquireMode. With it, MaxRecords is not rounded up to a batch.
const acquireModeRecordLimit = 1

func (c *conn) handleShareFetch(ctx context.Context, req *kmsg.ShareFetchRequest) kmsg.Response {
	resp := kmsg.NewPtrShareFetchResponse()
	x := c.newShareFetch(req)
	switch {
	case req.ShareAcquireMode < 0 || req.ShareAcquireMode > acquireModeRecordLimit:
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.InvalidRequest, "the acquire mode is unknown")
	case req.IsRenewAck && req.MaxBytes|req.MinBytes|req.MaxRecords|req.MaxWaitMillis != 0:
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.InvalidRequest, "a request that renews locks cannot fetch")
	default:
		resp.ErrorCode, resp.ErrorMessage = c.exchange(ctx, x)
	}
	if resp.ErrorCode != 0 {
		return resp
	}
	if x.hasOnlyErrors() {
		sleep.For(ctx, min(time.Duration(x.request.MaxWaitMs)*time.Millisecond, shareErrorBackoff))
	}
	resp.AcquisitionLockTimeoutMillis = x.lockMs
	for _, parts := range x.byTopic(func(p *sharePartition) bool {
		return p.hasAcks() || p.Fetch && (p.Added || p.code != 0 || len(p.acquired) > 0)
	}) {
		topic := kmsg.ShareFetchResponseTopic{TopicID: parts[0].ID.Topic}
		for _, p := range parts {
			topic.Partitions = append(topic.Partitions, newShareFetchResult(p))
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// shareErrorBackoff delays a response with nothing but errors, as for a deleted topic. Java's client retries at once.
const shareErrorBackoff = 100 * time.Millisecond

func (x *shareExchange) hasOnlyErrors() bool {
	return slices.ContainsFunc(x.parts, func(p *sharePartition) bool { return p.code != 0 }) &&
		!slices.ContainsFunc(x.parts, func(p *sharePartition) bool { return p.hasAcks() || len(p.acquired) > 0 })
}

func (c *conn) newShareFetch(req *kmsg.ShareFetchRequest) *shareExchange {
	x := &shareExchange{group: req.GroupID, member: req.MemberID, epoch: req.ShareSessionEpoch, fetches: true, request: share.FetchRequest{
		Renews: req.IsRenewAck, MaxWaitMs: min(max(req.MaxWaitMillis, 0), int32(maxFetchWait.Milliseconds())),
		MaxBytes: c.fetchRecords.LimitBytes(req.MaxBytes), Strict: req.ShareAcquireMode == acquireModeRecordLimit, RangeSize: req.BatchSize,
	}}
	if req.MaxBytes > 0 {
		x.request.MaxRecords = req.MaxRecords
	}
	for _, t := range req.Topics {
		for _, listed := range t.Partitions {
			p := x.partition(partitionID(t.TopicID, listed.Partition))
			for _, b := range listed.AcknowledgementBatches {
				p.addAck(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
		}
	}
	x.forgotten = make(map[partition.ID]bool)
	for _, t := range req.ForgottenTopicsData {
		for _, n := range t.Partitions {
			x.forgotten[partitionID(t.TopicID, n)] = true
		}
	}
	return x
}

func newShareFetchResult(p *sharePartition) kmsg.ShareFetchResponseTopicPartition {
	out := kmsg.NewShareFetchResponseTopicPartition()
	out.Partition, out.AcknowledgeErrorCode, out.Records = int32(p.ID.Partition), p.ackCode, p.records
	if p.Fetch {
		out.ErrorCode = p.code
	}
	for _, r := range p.acquired {
		out.AcquiredRecords = append(out.AcquiredRecords, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
			FirstOffset: int64(r.First), LastOffset: int64(r.Last), DeliveryCount: r.Deliveries,
		})
	}
	return out
}

// shareFetchBufferBytes returns about the size of an encoded response, and rarely less.
func shareFetchBufferBytes(resp *kmsg.ShareFetchResponse) int {
	const fieldBytes = 32 // of the response with its header, a topic, a partition or a range
	size := fieldBytes * (1 + len(resp.Topics))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			size += fieldBytes*(1+len(p.AcquiredRecords)) + len(p.Records)
		}
	}
	return size
}

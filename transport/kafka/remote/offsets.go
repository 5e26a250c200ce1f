package remote

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Special ListOffsets timestamps that select the end and the start of the log.
const (
	latestTimestamp   = -1
	earliestTimestamp = -2
)

// leaderOf returns the leader and the state of a partition, according to the cached metadata.
func (l *clusterConn) leaderOf(id partition.ID) (*kgo.Broker, partition.State, error) {
	s := l.metadata.partitionState(id)
	if s.Leader == partition.NoBroker {
		l.metadata.markStale()
		return nil, s, fmt.Errorf("%w: the partition has no leader now", transport.ErrRefused)
	}
	return l.client.Broker(int(s.Leader) - 1), s, nil
}

// listOffset returns the offset of the first record whose timestamp is at least the given one, or
// -1 if there is none. It also accepts latestTimestamp and earliestTimestamp.
func (l *clusterConn) listOffset(ctx context.Context, id partition.ID, timestamp int64, isolation int8) (log.Offset, partition.Code, error) {
	b, _, err := l.leaderOf(id)
	if err != nil {
		return -1, partition.Internal, err
	}
	req := kmsg.NewPtrListOffsetsRequest()
	t, p := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	t.Topic, p.Partition, p.Timestamp = l.metadata.topicName(id.Topic), int32(id.Partition), timestamp
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	req.IsolationLevel = isolation
	resp, err := sendRequest[*kmsg.ListOffsetsResponse](ctx, b, req)
	if err != nil {
		return -1, partition.Internal, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1, partition.Internal, errMismatchedResponse
	}
	got := resp.Topics[0].Partitions[0]
	c := toSamsaErrorCode(got.ErrorCode)
	l.refreshMetadataIfStale(c)
	return log.Offset(got.Offset), c, nil
}

// offsetRange returns the start offset and the last stable offset of a partition.
func (l *clusterConn) offsetRange(ctx context.Context, id partition.ID) (start, end log.Offset, c partition.Code, err error) {
	start, c, err = l.listOffset(ctx, id, earliestTimestamp, readCommitted)
	if err == nil && c == partition.OK {
		end, c, err = l.listOffset(ctx, id, latestTimestamp, readCommitted)
	}
	return start, end, c, err
}

// partitionInfo describes a partition. It does not know the followers' positions, so it reports
// in-sync followers at the high watermark and all others at -1.
//
// End equals HighWatermark, the last stable offset, unless r.Size asks for the slower response. Then
// it includes the records that an open transaction hides.
func (l *clusterConn) partitionInfo(ctx context.Context, r partition.InfoRequest) (partition.InfoResponse, error) {
	s := l.metadata.partitionState(r.ID)
	result := partition.InfoResponse{Epoch: s.Epoch, Leader: s.Leader}
	var err error
	if r.Size { // first, so that new records do not look like hidden ones
		result.End, result.Code, err = l.listOffset(ctx, r.ID, latestTimestamp, readUncommitted)
	}
	if err == nil && result.Code == partition.OK {
		result.Start, result.HighWatermark, result.Code, err = l.offsetRange(ctx, r.ID)
	}
	result.End = max(result.End, result.HighWatermark)
	for _, id := range slices.Sorted(slices.Values(s.Replicas)) {
		if f := (partition.FollowerAnswer{ID: id, Held: -1}); id != s.Leader {
			if slices.Contains(s.ISR, id) {
				f.Held = result.HighWatermark
			}
			result.Followers = append(result.Followers, f)
		}
	}
	return result, err
}

// findOffsetByTimestamp returns the offset of the first record at or after r.Time, or the end
// offset if there is none.
func (l *clusterConn) findOffsetByTimestamp(ctx context.Context, r partition.FindTimeRequest) (partition.FindTimeResponse, error) {
	result := partition.FindTimeResponse{Epoch: l.metadata.partitionState(r.ID).Epoch}
	var err error
	// Negative timestamps have special meanings in Kafka, so times before 1970 are clamped.
	if result.Offset, result.Code, err = l.listOffset(ctx, r.ID, max(r.Time, 0), readCommitted); err != nil || result.Code != partition.OK {
		return result, err
	}
	if result.Found = result.Offset >= 0; !result.Found {
		result.Offset, result.Code, err = l.listOffset(ctx, r.ID, latestTimestamp, readCommitted)
	}
	return result, err
}

func (l *clusterConn) deleteRecordsBefore(ctx context.Context, r partition.DeleteBeforeRequest) (partition.DeleteBeforeResponse, error) {
	b, s, err := l.leaderOf(r.ID)
	if err != nil {
		return partition.DeleteBeforeResponse{}, err
	}
	req := kmsg.NewPtrDeleteRecordsRequest()
	t, p := kmsg.NewDeleteRecordsRequestTopic(), kmsg.NewDeleteRecordsRequestTopicPartition()
	t.Topic, p.Partition, p.Offset = l.metadata.topicName(r.ID.Topic), int32(r.ID.Partition), int64(r.Before)
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := sendRequest[*kmsg.DeleteRecordsResponse](ctx, b, req)
	if err != nil {
		return partition.DeleteBeforeResponse{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return partition.DeleteBeforeResponse{}, errMismatchedResponse
	}
	got := resp.Topics[0].Partitions[0]
	result := partition.DeleteBeforeResponse{Code: toSamsaErrorCode(got.ErrorCode), Epoch: s.Epoch, Start: log.Offset(got.LowWatermark)}
	l.refreshMetadataIfStale(result.Code)
	return result, nil
}

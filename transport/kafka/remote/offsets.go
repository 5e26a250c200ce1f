package remote

import (
	"context"
	"fmt"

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

// offsetRange returns the fields Code, Start, HighWatermark and Undecided of a partition.
func (l *clusterConn) offsetRange(ctx context.Context, id partition.ID) (r partition.InfoResponse, err error) {
	var stable log.Offset
	r.Start, r.Code, err = l.listOffset(ctx, id, earliestTimestamp, readCommitted)
	if err == nil && r.Code == partition.OK {
		r.HighWatermark, r.Code, err = l.listOffset(ctx, id, latestTimestamp, readUncommitted)
	}
	if err == nil && r.Code == partition.OK { // last, so that new records do not look like undecided ones
		stable, r.Code, err = l.listOffset(ctx, id, latestTimestamp, readCommitted)
	}
	if err == nil && r.Code == partition.OK {
		r.HighWatermark = max(r.HighWatermark, stable)
		r.Undecided = r.HighWatermark - stable
	}
	return r, err
}

// findOffsetByTimestamp returns the offset of the first record at or after r.Time, or the end
// offset if there is none. Kafka also finds markers and aborted records, which a reader then skips.
func (l *clusterConn) findOffsetByTimestamp(ctx context.Context, r partition.FindTimeRequest) (partition.FindTimeResponse, error) {
	result, isolation := partition.FindTimeResponse{Epoch: l.metadata.partitionState(r.ID).Epoch}, isolationLevel(r.Uncommitted)
	var err error
	// Negative timestamps have special meanings in Kafka, so times before 1970 are clamped.
	if result.Offset, result.Code, err = l.listOffset(ctx, r.ID, max(r.Time, 0), isolation); err != nil || result.Code != partition.OK {
		return result, err
	}
	if result.Found = result.Offset >= 0; !result.Found {
		result.Offset, result.Code, err = l.listOffset(ctx, r.ID, latestTimestamp, isolation)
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

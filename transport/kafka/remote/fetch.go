package remote

import (
	"context"
	"errors"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errMismatchedResponse is returned if a response does not list the requested topics, partitions or
// groups.
var errMismatchedResponse = errors.New("the answer of Kafka does not fit the request")

// Kafka's isolation levels.
const (
	readUncommitted = 0
	readCommitted   = 1
)

func isolationLevel(uncommitted bool) int8 {
	if uncommitted {
		return readUncommitted
	}
	return readCommitted
}

// fetchRecords fetches records up to the last stable offset, that is, up to the first open
// transaction. With r.Uncommitted it fetches all batches up to the high watermark.
func (l *clusterConn) fetchRecords(ctx context.Context, to transport.Addr, r partition.ReadRequest) (partition.ReadResponse, [][]byte, error) {
	none := partition.ReadResponse{}
	if err := l.checkBroker(to); err != nil {
		return none, nil, err
	}
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = r.MaxWaitMs, max(r.MinBytes, 1), r.MaxBytes
	req.SessionEpoch, req.IsolationLevel = -1, isolationLevel(r.Uncommitted) // no fetch session
	topics := make(map[partition.UUID]int)
	indexes := make(map[partition.ID]int)
	for i, p := range r.Partitions {
		at, known := topics[p.ID.Topic]
		if !known {
			t := kmsg.NewFetchRequestTopic()
			t.Topic, t.TopicID = l.metadata.topicName(p.ID.Topic), p.ID.Topic
			at = len(req.Topics)
			topics[p.ID.Topic] = at
			req.Topics = append(req.Topics, t)
		}
		q := kmsg.NewFetchRequestTopicPartition()
		q.Partition, q.FetchOffset, q.PartitionMaxBytes = int32(p.ID.Partition), int64(p.From), p.MaxBytes
		q.CurrentLeaderEpoch = int32(p.Epoch)
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, q)
		indexes[p.ID] = i
	}
	resp, err := l.pool.fetch(ctx, to, req)
	if err != nil {
		return none, nil, err
	}
	result := partition.ReadResponse{Partitions: make([]partition.ReadAnswer, len(r.Partitions))}
	data := make([][]byte, len(r.Partitions))
	for i, p := range r.Partitions { // Kafka may omit partitions without new data
		result.Partitions[i] = partition.ReadAnswer{Code: toSamsaErrorCode(resp.ErrorCode), Epoch: p.Epoch, HighWatermark: p.From}
	}
	for _, t := range resp.Topics {
		topic := partition.UUID(t.TopicID)
		if topic == (partition.UUID{}) { // older versions identify topics by name
			for id := range topics {
				if l.metadata.topicName(id) == t.Topic {
					topic = id
				}
			}
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			i, requested := indexes[partition.ID{Topic: topic, Partition: partition.PartitionID(p.Partition)}]
			if !requested {
				return none, nil, errMismatchedResponse
			}
			if result.Partitions[i], err = l.convertFetchPartition(ctx, r.Partitions[i], p); err != nil {
				return none, nil, err
			}
			if r.Uncommitted {
				data[i] = wholeBatches(p.RecordBatches)
			} else {
				data[i] = filterFetchedBatches(p.RecordBatches, p.AbortedTransactions)
			}
		}
	}
	return result, data, nil
}

// convertFetchPartition converts the status of one partition in a fetch response.
func (l *clusterConn) convertFetchPartition(ctx context.Context, r partition.ReadPartition, p *kmsg.FetchResponseTopicPartition) (partition.ReadAnswer, error) {
	result := partition.ReadAnswer{
		Code: toSamsaErrorCode(p.ErrorCode), Epoch: r.Epoch,
		HighWatermark: log.Offset(p.HighWatermark), Start: log.Offset(p.LogStartOffset),
	}
	if p.LastStableOffset >= 0 {
		result.HighWatermark = max(result.HighWatermark, log.Offset(p.LastStableOffset))
		result.Undecided = result.HighWatermark - log.Offset(p.LastStableOffset)
	}
	l.refreshMetadataIfStale(result.Code)
	var err error
	if result.Code == partition.OutOfRange { // this error does not include the valid range
		var valid partition.InfoResponse
		valid, err = l.offsetRange(ctx, r.ID)
		result.Start, result.HighWatermark, result.Undecided = valid.Start, valid.HighWatermark, valid.Undecided
		if isErrorExcept(valid.Code) {
			result.Code = valid.Code
		}
	}
	return result, err
}

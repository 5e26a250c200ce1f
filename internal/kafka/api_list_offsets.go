package kafka

import (
	"context"
	"errors"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListOffsets, versions 1 to 11.
//
// Returns each partition's start offset, its high watermark, the first record with at least a given
// timestamp, or the first record with the greatest timestamp. It requires OpDescribe on the topic.
// With read_committed (version 2), a partition ends at its last stable offset, and a search finds only
// the records that a fetch would return.
//
// There is no tiered storage, so the whole log is local, and no offset is tiered or waits for an
// upload. The client's leader epoch is not checked, because the response always comes from the current
// leader.

// The special timestamps of ListOffsets.
const (
	latestTimestamp                = -1
	earliestTimestamp              = -2
	maxTimestamp                   = -3 // KIP-734
	earliestLocalTimestamp         = -4 // KIP-405
	latestTieredTimestamp          = -5 // KIP-1005
	earliestPendingUploadTimestamp = -6 // KIP-1023
)

// minVersionByTimestamp has the version of ListOffsets that introduced each special timestamp.
var minVersionByTimestamp = map[int64]int16{
	latestTimestamp: 0, earliestTimestamp: 0, maxTimestamp: 7, earliestLocalTimestamp: 8, latestTieredTimestamp: 9, earliestPendingUploadTimestamp: 11,
}

func (c *conn) handleListOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrListOffsetsResponse()
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(req.Topics))
	var batch requestBatch
	for i := range req.Topics {
		reqTopic, respTopic := &req.Topics[i], &resp.Topics[i]
		respTopic.Default()
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := unknownIfInvalid(c.authorizedTopic(ctx, onTopic(acl.Describe, reqTopic.Topic)))
		batch.add(len(reqTopic.Partitions), func(k int) {
			reqPart, respPart := &reqTopic.Partitions[k], &respTopic.Partitions[k]
			respPart.Default()
			respPart.Partition = reqPart.Partition
			switch since, special := minVersionByTimestamp[reqPart.Timestamp]; {
			case code == errcode.TopicAuthorizationFailed:
				respPart.ErrorCode = code
			case reqPart.Timestamp < 0 && (!special || req.Version < since):
				respPart.ErrorCode = errcode.UnsupportedVersion
			default:
				respPart.ErrorCode = partitionError(topic, reqPart.Partition, code)
			}
			if respPart.ErrorCode != 0 {
				return
			}
			found, err := c.lookUpOffset(ctx, reqTopic.Topic, partition.PartitionID(reqPart.Partition), reqPart.Timestamp, req.IsolationLevel != readCommitted)
			if err != nil {
				respPart.ErrorCode = errcode.FromSamsaCode(codeOfError(err))
				return
			}
			respPart.Offset, respPart.Timestamp, respPart.LeaderEpoch = int64(found.offset), found.timestamp, int32(found.epoch)
		})
	}
	batch.run()
	return resp
}

// A listedOffset is the result of ListOffsets for one partition.
type listedOffset struct {
	offset    log.Offset
	timestamp int64 // -1 unless a record was searched for
	epoch     log.Epoch
}

// noListedOffset is the result if there is no such offset.
var noListedOffset = listedOffset{offset: -1, timestamp: -1, epoch: log.NoEpoch}

// lookUpOffset returns the offset for a timestamp, which may be a special one.
func (c *conn) lookUpOffset(ctx context.Context, topic string, n partition.PartitionID, timestamp int64, uncommitted bool) (listedOffset, error) {
	l := c.listener
	switch timestamp {
	case latestTimestamp:
		info, err := l.leaderInfo(ctx, topic, n)
		end := info.Stable()
		if uncommitted {
			end = info.HighWatermark
		}
		return listedOffset{offset: end, timestamp: -1, epoch: info.Epoch}, err
	case earliestTimestamp, earliestLocalTimestamp:
		info, err := l.leaderInfo(ctx, topic, n)
		return listedOffset{offset: info.Start, timestamp: -1, epoch: info.Epoch - info.EpochsSinceStart}, err
	case latestTieredTimestamp, earliestPendingUploadTimestamp:
		return noListedOffset, nil
	}
	for {
		var result partition.FindTimeResponse
		err := l.router.AskLeader(ctx, topic, n, func(id partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
			if timestamp == maxTimestamp {
				result, err = l.router.FindMaxTime(ctx, leader, partition.FindMaxTimeRequest{ID: id, Uncommitted: uncommitted})
			} else {
				result, err = l.router.FindTime(ctx, leader, partition.FindTimeRequest{ID: id, Time: timestamp, Uncommitted: uncommitted})
			}
			return result.Code, err
		})
		if err != nil || !result.Found {
			return noListedOffset, err
		}
		// Retention or compaction may just have removed the record, which calls for another search.
		if found, err := c.recordAt(ctx, topic, n, result.Offset); !errors.Is(err, partition.OutOfRange) {
			return found, err
		}
	}
}

// leaderInfo returns a partition's offsets and leader epoch according to its leader.
func (l *Listener) leaderInfo(ctx context.Context, topic string, n partition.PartitionID) (info partition.InfoResponse, err error) {
	err = l.router.AskLeader(ctx, topic, n, func(id partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		info, err = l.router.Info(ctx, leader, partition.InfoRequest{ID: id})
		return info.Code, err
	})
	return info, err
}

// recordAt returns the timestamp and leader epoch of the record at an offset below the high watermark.
// The error matches OutOfRange if there is no such record.
func (c *conn) recordAt(ctx context.Context, topic string, n partition.PartitionID, offset log.Offset) (listedOffset, error) {
	l, memory := c.listener, c.fetchClient.NewProxyReservation()
	memory.Open()
	defer memory.Release()
	var records []byte
	err := l.router.AskLeader(ctx, topic, n, func(id partition.ID, leader partition.BrokerID) (partition.Code, error) {
		oneBatch := []partition.ReadPartition{{ID: id, Epoch: log.NoEpoch, From: offset, MaxBytes: 1}}
		resp, data, err := l.fetchInTurn(ctx, memory, leader, partition.ReadRequest{MaxBytes: 1, Partitions: oneBatch, Uncommitted: true})
		if err != nil {
			return partition.OK, err
		}
		if records = data[0]; len(records) == 0 && resp.Partitions[0].Code == partition.OK && offset >= resp.Partitions[0].HighWatermark {
			return partition.NotAvailable, nil // a new leader does not know yet that the record is committed
		}
		return resp.Partitions[0].Code, nil
	})
	if err != nil {
		return noListedOffset, err
	}
	batch, _, err := log.SplitBatch(records)
	if err != nil || batch.Check() != nil {
		return noListedOffset, partition.CorruptBatch
	}
	for rec, err := range l.decompressionBudget.Keys(ctx, batch) {
		if err != nil || rec.Offset == offset {
			return listedOffset{offset: offset, timestamp: rec.Timestamp, epoch: batch.Epoch()}, err
		}
	}
	return noListedOffset, partition.OutOfRange
}

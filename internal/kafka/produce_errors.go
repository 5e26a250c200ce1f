package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file decides which error a rejected batch gets. The distinction that matters most is between
// CORRUPT_MESSAGE and INVALID_RECORD: clients resend a corrupt batch, because it may have been
// damaged in transit, but fail an invalid one at once.

// maxRecordErrors limits the records that one Produce response names as invalid, because a small
// compressed request can hold millions of them.
const maxRecordErrors = 10_000

// validateBatch returns a partition's records as a batch, or an error code and message. It checks
// only the framing and the header, and leaves the rest to the leader.
func validateBatch(req *kmsg.ProduceRequest, records []byte) (log.Batch, int16, *string) {
	reject := func(code int16, text string) (log.Batch, int16, *string) { return nil, code, &text }
	batch, rest, err := log.SplitBatch(records)
	switch {
	case len(records) > batchheader.MagicPos && records[batchheader.MagicPos] < batchheader.Magic:
		return reject(errcode.InvalidRecord, "record format 2 is needed: use a client for Kafka 0.11 or later")
	case errors.Is(err, log.ErrShort):
		return reject(errcode.InvalidRecord, "the request has no whole batch of records")
	case err != nil:
		return reject(errcode.CorruptMessage, err.Error())
	case len(rest) > 0:
		return reject(errcode.InvalidRecord, "a request may have only one batch for each partition")
	case batch.Transactional() && req.TransactionID == nil:
		return reject(errcode.TransactionalIDAuthFailed, "a transactional batch needs a transactional ID in its request")
	case batch.Transactional() && !txn.ValidName(*req.TransactionID):
		return reject(errcode.InvalidRequest, fmt.Sprintf("a transactional ID has 1 to %d bytes", partition.MaxTransactionalID))
	}
	if _, known := acksByValue[req.Acks]; !known {
		return reject(errcode.InvalidRequiredAcks, "acks may be -1, 0 or 1")
	}
	return batch, 0, nil
}

// reportRejection fills in the response for a batch that the leader has rejected with code.
func (l *Listener) reportRejection(ctx context.Context, w *partitionWrite, batch log.Batch, code partition.Code) {
	resp, topic := w.resp, w.topic.Config
	resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.FromSamsaCode(code), code.Error())
	switch code {
	case partition.Unsupported:
		resp.ErrorCode = errcode.UnsupportedCompressionType
	case partition.FencedProducer, partition.TransactionAborted, partition.InvalidTransactionState, partition.UnknownTransaction:
		if batch.Transactional() { // the coordinator has refused it
			resp.ErrorCode = transactionError(w.whole, code)
			return
		}
	case partition.CorruptBatch:
		if batchheader.ChecksumMatches(batch) {
			resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(errcode.InvalidRecord, "the batch has a valid checksum, but its header or a record is malformed")
		}
	case partition.MissingKey, partition.InvalidTimestamp, partition.TimestampTooOld:
		l.listInvalidRecords(ctx, w, batch)
	default:
	}
	// Kafka adds the log start offset to the errors that concern a batch's content. The Java client
	// needs it to recover from UNKNOWN_PRODUCER_ID.
	if !code.Retriable() && resp.ErrorCode != errcode.CorruptMessage && resp.ErrorCode != errcode.MessageTooLarge {
		if info, err := l.leaderInfo(ctx, topic.Name, partition.PartitionID(resp.Partition)); err == nil {
			resp.LogStartOffset = int64(info.Start)
		}
	}
}

// listInvalidRecords adds the records that violate the topic's rules for keys or timestamps to the
// response (KIP-467), so that the client can tell them from the others in their batch.
func (l *Listener) listInvalidRecords(ctx context.Context, w *partitionWrite, batch log.Batch) {
	resp, topic := w.resp, w.topic.Config
	earliest, latest := partition.TimestampLimitsOf(topic).Range(time.Now())
	placement := keyhistory.Placement{Hash: topic.KeyHash, Partition: partition.PartitionID(resp.Partition), Partitions: topic.Partitions}
	missingKey := partition.MissingKey.Error()
	outOfRange := fmt.Sprintf("the timestamp must be from %d to %d: see the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms", earliest, latest)
	for rec, err := range l.decompressionBudget.Keys(ctx, batch) {
		invalid := kmsg.ProduceResponseTopicPartitionErrorRecord{RelativeOffset: int32(rec.Offset - batch.First())}
		var keyErr error
		if topic.KeyHistory {
			keyErr = placement.Check(rec.Key)
		}
		switch {
		case err != nil:
			return
		case keyErr != nil:
			invalid.ErrorMessage = new(keyErrorMessage(keyErr, topic.KeyHash))
			if resp.ErrorCode == errcode.InvalidRecord { // the leader's code does not tell the cause
				resp.ErrorMessage = invalid.ErrorMessage
			}
		case topic.Compact && rec.Key == nil:
			invalid.ErrorMessage = &missingKey
		case rec.Timestamp != -1 && (rec.Timestamp < earliest || rec.Timestamp > latest):
			invalid.ErrorMessage = &outOfRange
			resp.ErrorCode, resp.ErrorMessage = errcode.InvalidTimestamp, &outOfRange // as in Kafka, it outranks a missing key
		default:
			continue
		}
		if len(resp.ErrorRecords) == w.maxRecordErrors {
			return
		}
		resp.ErrorRecords = append(resp.ErrorRecords, invalid)
	}
}

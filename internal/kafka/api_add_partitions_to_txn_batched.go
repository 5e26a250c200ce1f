package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddPartitionsToTxn, versions 4 to 5.
//
// These versions name several transactions, and can verify that partitions have been added (KIP-890).
// They are meant for Kafka's brokers, and require OpOperate. Adding also requires the permissions of
// the earlier versions.

const firstBatchedAddPartitionsVersion = 4

func (c *conn) handleBatchedAddPartitionsToTxn(ctx context.Context, req *kmsg.AddPartitionsToTxnRequest) kmsg.Response {
	resp := kmsg.NewPtrAddPartitionsToTxnResponse()
	if resp.ErrorCode = c.authorize(onCluster(acl.ClusterAction)); resp.ErrorCode != 0 {
		return resp
	}
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	for _, t := range req.Transactions {
		single := &kmsg.AddPartitionsToTxnRequest{
			Version: firstBatchedAddPartitionsVersion - 1, TransactionalID: t.TransactionalID, ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch,
		}
		for _, topic := range t.Topics {
			single.Topics = append(single.Topics, kmsg.AddPartitionsToTxnRequestTopic(topic))
		}
		var results []kmsg.AddPartitionsToTxnResponseTopic
		if t.VerifyOnly {
			results = c.listener.verifyPartitionsInTxn(ctx, single)
		} else {
			results = c.handleAddPartitionsToTxn(ctx, single).(*kmsg.AddPartitionsToTxnResponse).Topics
		}
		respTxn := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
		for _, result := range results {
			respTopic := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: result.Topic}
			for _, p := range result.Partitions {
				respTopic.Partitions = append(respTopic.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition(p))
			}
			respTxn.Topics = append(respTxn.Topics, respTopic)
		}
		resp.Transactions = append(resp.Transactions, respTxn)
	}
	return resp
}

// verifyPartitionsInTxn reports for each partition of req whether it is in the producer's open transaction.
func (l *Listener) verifyPartitionsInTxn(ctx context.Context, req *kmsg.AddPartitionsToTxnRequest) (results []kmsg.AddPartitionsToTxnResponseTopic) {
	for _, reqTopic := range req.Topics {
		topic, topicCode := unknownIfInvalid(l.topicByName(ctx, reqTopic.Topic))
		result := kmsg.AddPartitionsToTxnResponseTopic{Topic: reqTopic.Topic}
		for _, n := range reqTopic.Partitions {
			code := partitionError(topic, n, topicCode)
			if code == 0 {
				code = l.verifyPartitionInTxn(ctx, req, partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)})
			}
			result.Partitions = append(result.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: n, ErrorCode: code})
		}
		results = append(results, result)
	}
	return results
}

func (l *Listener) verifyPartitionInTxn(ctx context.Context, req *kmsg.AddPartitionsToTxnRequest, id partition.ID) int16 {
	if !txn.ValidName(req.TransactionalID) {
		return errcode.InvalidRequest
	}
	code := l.retryCoordinatorCall(ctx, func(ctx context.Context) (partition.Code, error) {
		resp, err := l.router.Transactions().JoinTransaction(ctx, txn.JoinRequest{
			Name: req.TransactionalID, Producer: txn.Identity{ID: req.ProducerID, Epoch: req.ProducerEpoch}, Participants: []txn.Participant{{Partition: id}},
		})
		return resp.Code, err
	})
	if code == partition.InvalidTransactionState {
		return errcode.TransactionAbortable
	}
	return transactionError(req, code)
}

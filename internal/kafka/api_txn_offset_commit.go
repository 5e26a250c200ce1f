package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TxnOffsetCommit, versions 0 to 5.
//
// Stores a group's offsets as part of a transaction. It requires OpTransact, and OpJoin on the group.
// From version 3 on, the request may name the member that has read the records, so that one that has
// lost its partitions is fenced (KIP-447). The group's coordinator validates the member, with the
// generation or epoch of the request: that of a member's proxy may be newer than the records.
// Version 5 also adds the group to the transaction.

func (c *conn) handleTxnOffsetCommit(ctx context.Context, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	commit := txn.CommitRequest{
		Name: req.TransactionalID, Producer: txn.Identity{ID: req.ProducerID, Epoch: req.ProducerEpoch}, Add: usesSecondProtocol(req),
		Group: req.Group, Member: req.MemberID, MemberEpoch: offsets.NoMember, Kafka: true,
	}
	if req.Version >= 3 && req.Generation >= 0 {
		commit.MemberEpoch = offsets.MemberEpoch(req.Generation)
	}
	if req.InstanceID != nil {
		commit.Instance = *req.InstanceID
	}
	groupCode := c.checkTransactionalCommitter(ctx, req.TransactionalID, req.Group)
	if groupCode == 0 && groups.NameTooLong(commit.Member, commit.Instance) {
		groupCode = errcode.UnknownMemberID
	}
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(req.Topics))
	var results []*int16 // the error code of each commit in resp
	for i, reqTopic := range req.Topics {
		respTopic := &resp.Topics[i]
		respTopic.Topic = reqTopic.Topic
		respTopic.Partitions = make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(reqTopic.Partitions))
		topic, code := partition.Topic{}, groupCode
		if code == 0 {
			topic, code = c.topicOfOffsets(ctx, reqTopic.Topic)
		}
		for k, reqPart := range reqTopic.Partitions {
			respPart := &respTopic.Partitions[k]
			p, invalid := newPartitionCommit(topic, code, reqPart.Partition, reqPart.Offset, reqPart.LeaderEpoch, reqPart.Metadata)
			if respPart.Partition, respPart.ErrorCode = reqPart.Partition, invalid; invalid == 0 {
				commit.Partitions, results = append(commit.Partitions, p), append(results, &respPart.ErrorCode)
			}
		}
	}
	c.clearStaleCommits(ctx, req.Group, commit.MemberEpoch, commit.Partitions)
	if len(results) > 0 {
		c.listener.encodeNegativeCommits(ctx, commit.Partitions)
		code := c.listener.commitInTransaction(ctx, req, commit)
		for _, result := range results {
			*result = code
		}
	}
	return resp
}

// commitInTransaction sends commit to the group's coordinator, and returns the error code for req.
func (l *Listener) commitInTransaction(ctx context.Context, req *kmsg.TxnOffsetCommitRequest, commit txn.CommitRequest) int16 {
	return txnOffsetCommitError(req, l.retryCoordinatorCall(ctx, func(ctx context.Context) (partition.Code, error) {
		resp, err := l.router.Transactions().CommitInTransaction(ctx, commit)
		return resp.Code, err
	}))
}

// txnOffsetCommitError is like transactionError, but avoids the codes that clients do not retry in this request.
func txnOffsetCommitError(req *kmsg.TxnOffsetCommitRequest, code partition.Code) int16 {
	switch {
	case !code.Retriable():
		return transactionError(req, code)
	case req.Version >= 2 && (code == partition.CoordinatorLoading || code == partition.TransactionCompleting):
		return errcode.CoordinatorLoadInProgress // earlier clients fail on it (KAFKA-7296)
	}
	return errcode.CoordinatorNotAvailable
}

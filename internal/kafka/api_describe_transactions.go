package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTransactions, version 0.
//
// Describes the latest transaction of each transactional ID. It requires OpTransact, or OpDescribe
// without a topic or group, and omits the topics that the client may not describe. As in Kafka, a
// group appears as its partition of the offsets topic.

func (c *conn) handleDescribeTransactions(ctx context.Context, req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrDescribeTransactionsResponse()
	names := distinctBy(req.TransactionalIDs, stringAsKey)
	resp.TransactionStates = make([]kmsg.DescribeTransactionsResponseTransactionState, len(names))
	forEachParallel(len(names), func(i int) {
		state := &resp.TransactionStates[i]
		info, code := c.authorizedTransaction(ctx, names[i])
		if state.TransactionalID, state.ErrorCode = names[i], code; code != 0 {
			return
		}
		state.State, state.TimeoutMillis, state.StartTimestamp = transactionState(info), info.TimeoutMs, info.StartedMs
		if info.Serial == 0 || info.Inherited {
			state.StartTimestamp = -1
		}
		state.ProducerID, state.ProducerEpoch = info.Producer.ID, info.Producer.Epoch
		state.Topics = c.describeParticipants(info.Participants)
	})
	return resp
}

// authorizedTransaction returns a transactional ID that the client may describe, or an error code.
func (c *conn) authorizedTransaction(ctx context.Context, name string) (txn.Info, int16) {
	switch {
	case c.authorize(onTransaction(acl.Describe, name)) != 0:
		return txn.Info{}, errcode.TransactionalIDAuthFailed
	case !txn.ValidName(name):
		return txn.Info{}, errcode.InvalidRequest
	}
	found, err := c.listener.router.Transactions().List(ctx, txn.ListRequest{Name: name})
	switch {
	case err != nil:
		return txn.Info{}, errcode.CoordinatorNotAvailable
	case len(found) == 0:
		return txn.Info{}, errcode.TransactionalIDNotFound
	}
	foreign := txn.IsForeignTo(&found[0], c.useOf(name).Principal)
	if foreign && (c.checkACL(onCluster(acl.Describe)) != 0 || !c.isAuthorized(samsa.OpDescribe, "", "")) {
		return txn.Info{}, errcode.TransactionalIDAuthFailed
	}
	return found[0], 0
}

// describeParticipants lists the participants by topic, without deleted topics and those that the
// client may not describe.
func (c *conn) describeParticipants(participants []txn.Participant) (all []kmsg.DescribeTransactionsResponseTransactionStateTopic) {
	view := c.listener.router.View
	byTopic := make(map[string][]int32)
	for _, p := range participants {
		if p.Group == "" {
			if t, ok := view.TopicByID(p.Partition.Topic); ok {
				byTopic[t.Config.Name] = append(byTopic[t.Config.Name], int32(p.Partition.Partition))
			}
		} else if t, ok := view.Topic(topics.Offsets); ok {
			byTopic[topics.Offsets] = append(byTopic[topics.Offsets], int32(group.PartitionOf(p.Group, len(t.Partitions))))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		if c.hasPermission(onTopic(acl.Describe, name)) {
			slices.Sort(byTopic[name])
			all = append(all, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: name, Partitions: slices.Compact(byTopic[name])})
		}
	}
	return all
}

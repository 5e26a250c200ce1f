package kafka

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file applies the rule of cluster.ACLClient.StoredPolicy to the requests of Kafka's clients.

func readsOnlyMetadata(key kmsg.Key) bool {
	return key == kmsg.Metadata || key == kmsg.FindCoordinator || key == kmsg.DescribeCluster || key == kmsg.DescribeConfigs ||
		key == kmsg.DescribeTopicPartitions || key == kmsg.ListPartitionReassignments
}

// policyFor waits for ACLs that are recent enough for a request.
func (c *conn) policyFor(ctx context.Context, key kmsg.Key) (*acl.Policy, error) {
	if !readsOnlyMetadata(key) {
		if err := c.listener.router.AwaitRecovery(ctx); err != nil {
			return nil, err
		}
	}
	if !c.policyIsLocal {
		ctx = c.requestDeadline.start(ctx, brokerRequestTimeout)
		defer c.requestDeadline.stop()
	}
	if readsOnlyMetadata(key) {
		return c.listener.router.ACLs().MetadataPolicy(ctx)
	}
	policy, err := c.listener.clientInternals.Policy(ctx)
	c.policyIsLocal = err == nil && c.listener.clientInternals.Home.Broker != partition.NoBroker
	return policy, err
}

// onlyReads reports whether a request other than Fetch returns data, and can be handled twice.
func onlyReads(key kmsg.Key) bool {
	return readsOnlyMetadata(key) || slices.Contains([]kmsg.Key{
		kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.DescribeProducers, kmsg.DescribeLogDirs,
		kmsg.OffsetFetch, kmsg.ListGroups, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe,
		kmsg.ListTransactions, kmsg.DescribeTransactions, kmsg.ShareGroupDescribe, kmsg.DescribeShareGroupOffsets,
	}, key)
}

// dispatchUnderPolicy loads the ACLs and handles a request. A handler may wait, and the ACLs must not be older than
// the data that it returns. So if others are in force by then, a request that only reads is handled again, and the
// response to a long poll loses the data that they deny. A write is authorized once, before it happens.
func (c *conn) dispatchUnderPolicy(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	key := kmsg.Key(req.Key())
	if err := c.loadPolicy(ctx, key); err != nil {
		return nil, err
	}
	isLongPoll := key == kmsg.Fetch || key == kmsg.JoinGroup || key == kmsg.SyncGroup
	for {
		applied := c.policy
		resp := c.dispatchRequest(ctx, req)
		if !isLongPoll && !onlyReads(key) {
			return resp, nil
		}
		if err := c.loadPolicy(ctx, key); err != nil || !c.policy.Enforced() || c.policy == applied {
			return resp, err
		}
		if isLongPoll {
			return c.withoutDeniedData(ctx, req, resp), nil
		}
	}
}

// withoutDeniedData applies the current ACLs to the response to a long poll.
func (c *conn) withoutDeniedData(ctx context.Context, req kmsg.Request, resp kmsg.Response) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		c.removeDeniedRecords(ctx, resp.(*kmsg.FetchResponse))
	case *kmsg.JoinGroupRequest:
		if c.checkACL(onGroup(acl.Read, req.Group)) != 0 {
			return c.dispatchRequest(ctx, req) // which is denied at once
		}
	case *kmsg.SyncGroupRequest:
		if c.checkACL(onGroup(acl.Read, req.Group)) != 0 {
			return c.dispatchRequest(ctx, req)
		}
	}
	return resp
}

// removeDeniedRecords replaces the records and offsets of the topics that the client may not read with an error.
func (c *conn) removeDeniedRecords(ctx context.Context, resp *kmsg.FetchResponse) {
	for _, t := range resp.Topics {
		_, code := unknownIfInvalid(c.readableTopic(ctx, resp.Version >= 13, t.Topic, t.TopicID))
		for k := 0; code != 0 && k < len(t.Partitions); k++ {
			t.Partitions[k] = newFetchPartitionResponse(t.Partitions[k].Partition, code)
		}
	}
}

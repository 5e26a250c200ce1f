package samsa

import (
	"context"
	"fmt"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// DeleteTopic deletes a topic with all its records. If the topic does not exist, the error
// matches [ErrUnknownTopic].
//
// A topic that is created later with the same name is another topic. Records that were
// buffered for the old topic fail with [ErrUnknownTopic]. So does one more record of a producer
// that wrote to it within the last 10 s. All later records go to the new topic.
func (c *Client) DeleteTopic(ctx context.Context, name string) error {
	what := fmt.Sprintf("delete topic %.300q", name)
	found, err := c.cluster.Known(ctx, what, name)
	if err != nil {
		return err
	}
	_, err = cluster.Change(ctx, c.cluster, what, protocol.DeleteTopic, func(seen log.Offset) partition.DeleteTopicRequest {
		return partition.DeleteTopicRequest{Seen: seen, Name: name, Topic: found.ID}
	})
	return err
}

// AddPartitions adds partitions to a topic until it has total. Existing records stay where they
// are, but a key may belong to another partition from now on. A topic cannot lose partitions:
// the error then matches [ErrInvalidTopic]. Like [Client.CreateTopic], AddPartitions waits for
// brokers that can keep the replicas.
func (c *Client) AddPartitions(ctx context.Context, topic string, total int) error {
	what := fmt.Sprintf("add partitions to topic %.300q", topic)
	found, err := c.cluster.Known(ctx, what, topic)
	if err != nil {
		return err
	}
	resp, err := cluster.Change(ctx, c.cluster, what, protocol.AddPartitions, func(seen log.Offset) partition.AddPartitionsRequest {
		return partition.AddPartitionsRequest{Seen: seen, Topic: found.ID, Total: total}
	}, partition.InvalidReplicas)
	if err != nil {
		return err
	}
	c.cluster.WarnRepartitioned(found.Config, total)
	return cluster.Wrap(what+": wait for leaders", c.cluster.AllLed(ctx, found.ID, resp.Offset))
}

// AlterTopic changes MinISR, MaxBatchBytes, SegmentAge, or the retention and compaction settings of
// the topic cfg.Name. Zero fields stay as they are. MaxBatchBytes can only be raised. Compact can be
// switched on, but not off: to get rid of it, copy the records to another topic.
//
// A change of another field is refused with an error that matches [ErrInvalidTopic] and says
// what to do instead. MinISR cannot exceed the number of replicas that are in sync now: the
// error matches [ErrNotEnoughReplicas].
func (c *Client) AlterTopic(ctx context.Context, cfg TopicConfig) error {
	what := fmt.Sprintf("alter topic %.300q", cfg.Name)
	found, err := c.cluster.Known(ctx, what, cfg.Name)
	if err != nil {
		return err
	}
	if _, err := found.Config.With(TopicConfig{KeyHash: cfg.KeyHash}); err != nil {
		return cluster.Wrap(what, err)
	}
	method := protocol.AlterTopic
	if cfg.Level() >= partition.LevelOfLifecycle {
		method = protocol.AlterExtended
	}
	_, err = cluster.Change(ctx, c.cluster, what, method, func(seen log.Offset) partition.AlterTopicRequest {
		return partition.AlterTopicRequest{Seen: seen, Topic: found.ID, Config: cfg}
	})
	if err == nil {
		c.cluster.WarnSettings(cfg)
	}
	return err
}

// Reassign moves a partition to other brokers, given in order of preference. It returns when
// the move has begun. The new brokers copy the data and join the ISR. Then the brokers that are
// not in the list delete their copies. Meanwhile the partition works as before.
//
// [Partition.AwaitReassigned] waits for the end, and [Partition.Info] shows the progress. A
// second call replaces the first. If the list is impossible, the error matches
// [ErrInvalidReplicas].
func (c *Client) Reassign(ctx context.Context, topic string, p PartitionID, replicas []BrokerID) error {
	if len(replicas) == 0 {
		return fmt.Errorf("samsa: reassign %.300s/%d: %w: no broker is named", topic, p, ErrInvalidReplicas)
	}
	if len(replicas) > 1<<12 { // the controller could not decode the request
		return fmt.Errorf("samsa: reassign %.300s/%d: %w: %d brokers are named", topic, p, ErrInvalidReplicas, len(replicas))
	}
	return c.reassign(ctx, topic, p, replicas)
}

// CancelReassign leaves a partition with the brokers that had it before its reassignment. If
// fewer than MinISR of them are in sync, the error matches [ErrNotEnoughReplicas], and the move
// goes on.
func (c *Client) CancelReassign(ctx context.Context, topic string, p PartitionID) error {
	return c.reassign(ctx, topic, p, nil)
}

func (c *Client) reassign(ctx context.Context, topic string, p PartitionID, replicas []BrokerID) error {
	_, err := cluster.ChangePartition(ctx, c.cluster, "reassign", topic, p, protocol.Reassign, func(seen log.Offset, id partition.ID) partition.ReassignRequest {
		return partition.ReassignRequest{Seen: seen, ID: id, Replicas: replicas}
	})
	return err
}

// TransferLeader makes another replica the leader of a partition. Zero means the preferred one,
// which is the first in the list of replicas. Producers and consumers follow by themselves. If
// that broker is not alive or not in sync, the error matches [ErrIneligible].
func (c *Client) TransferLeader(ctx context.Context, topic string, p PartitionID, to BrokerID) error {
	_, err := cluster.ChangePartition(ctx, c.cluster, "transfer the leadership of", topic, p, protocol.Transfer, func(seen log.Offset, id partition.ID) partition.TransferRequest {
		return partition.TransferRequest{Seen: seen, ID: id, To: to}
	})
	return err
}

// ElectUnclean makes an incomplete replica the leader of a partition that has no leader.
// ACKNOWLEDGED RECORDS MAY BE LOST FOR GOOD, even if other replicas still have them. Use it
// only if those replicas will never come back.
//
// Zero means the most complete replica that is alive. The result says in words what may be
// lost. A compacted topic may lose whole keys, because older records of a key may be compacted
// away. If the partition has a leader, or can get one without loss, nothing is lost.
func (c *Client) ElectUnclean(ctx context.Context, topic string, p PartitionID, to BrokerID) (loss string, err error) {
	resp, err := cluster.ChangePartition(ctx, c.cluster, "elect a leader of", topic, p, protocol.Elect, func(seen log.Offset, id partition.ID) partition.ElectRequest {
		return partition.ElectRequest{Seen: seen, ID: id, To: to}
	})
	return resp.Text, err
}

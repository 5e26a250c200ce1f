package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// chosen returns the brokers that a client has chosen for each partition of a new topic.
func (c *conn) chosen(q *kmsg.CreateTopicsRequestTopic) ([][]int32, int16, *string) {
	if q.NumPartitions != -1 || q.ReplicationFactor != -1 {
		code, text := refuse(invalidRequest, "the request names the brokers of each partition: set the number of partitions and the replication factor to -1")
		return nil, code, text
	}
	slices.SortFunc(q.ReplicaAssignment, func(a, b kmsg.CreateTopicsRequestTopicReplicaAssignment) int {
		return cmp.Compare(a.Partition, b.Partition)
	})
	all := make([][]int32, len(q.ReplicaAssignment))
	for i, a := range q.ReplicaAssignment {
		if int(a.Partition) != i {
			code, text := refuse(invalidAssignment, fmt.Sprintf("the request has %d partitions, and they need the numbers 0 to %d, each once", len(all), len(all)-1))
			return nil, code, text
		}
		all[i] = a.Replicas
	}
	code, text := c.placeable(q.Topic, all, 0)
	return all, code, text
}

// placeable checks the brokers that a client has chosen for new partitions of a topic.
func (c *conn) placeable(topic string, partitions [][]int32, size int) (int16, *string) {
	if !c.allowed(samsa.OpOperate, topic, "") {
		return refuse(topicDenied, "only clients that may operate the topic choose its brokers: give the number of partitions alone")
	}
	if err := placed(c.l.router.View.Brokers(), partitions, size); err != nil {
		return refuse(invalidAssignment, err.Error())
	}
	return 0, nil
}

// placed checks the brokers that a client has chosen for new partitions. Each partition needs size replicas, or as many
// as the first one if size is 0.
func placed(brokers []partition.Broker, partitions [][]int32, size int) error {
	for i, ids := range partitions {
		if size == 0 {
			size = len(ids)
		}
		if len(ids) != size || size == 0 {
			return fmt.Errorf("new partition %d has %d brokers; each needs %d", i, len(ids), max(size, 1))
		}
		for k, id := range ids {
			at := slices.IndexFunc(brokers, func(b partition.Broker) bool { return int32(b.ID) == id })
			switch {
			case slices.Contains(ids[:k], id):
				return fmt.Errorf("new partition %d has broker %d twice", i, id)
			case at < 0:
				return fmt.Errorf("broker %d is not registered", id)
			case brokers[at].VoterOnly:
				return fmt.Errorf("broker %d keeps no copies", id)
			case brokers[at].Fenced || brokers[at].Stopping:
				return fmt.Errorf("broker %d is not running", id)
			}
		}
	}
	return nil
}

// settle moves new partitions to the brokers that a client has chosen, and waits until they are there. The first of the
// partitions has the number first.
func (l *Listener) settle(ctx context.Context, topic string, first int, partitions [][]int32) (int16, *string) {
	errs := make([]error, len(partitions))
	each(len(partitions), func(i int) { errs[i] = l.settleOne(ctx, topic, samsa.PartitionID(first+i), brokersOf(partitions[i])) })
	for i, err := range errs {
		if err != nil {
			code, _ := assignmentError(err)
			return refuse(code, fmt.Sprintf("partition %s/%d exists, but not at the brokers %v: %v", topic, first+i, partitions[i], err))
		}
	}
	return 0, nil
}

func (l *Listener) settleOne(ctx context.Context, topic string, p samsa.PartitionID, brokers []samsa.BrokerID) error {
	client := l.cfg.Client
	if err := client.Reassign(ctx, topic, p, brokers); err != nil {
		return err
	}
	if err := client.Topic(topic).Partition(p).AwaitReassigned(ctx); err != nil {
		return err
	}
	if err := client.TransferLeader(ctx, topic, p, brokers[0]); !errors.Is(err, partition.IneligibleReplica) {
		return err
	}
	return nil // it will lead when it can
}

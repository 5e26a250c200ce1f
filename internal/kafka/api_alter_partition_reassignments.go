package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reassign moves partitions to other brokers. It answers when the moves have begun.
func (c *conn) reassign(ctx context.Context, r *kmsg.AlterPartitionAssignmentsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, within(r.TimeoutMillis))
	defer cancel()
	a := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	a.AllowReplicationFactorChange = r.AllowReplicationFactorChange
	c.l.refresh(ctx)
	for _, q := range r.Topics {
		t, code := c.topicFor(ctx, samsa.OpOperate, q.Topic)
		q.Partitions = distinct(q.Partitions, func(p kmsg.AlterPartitionAssignmentsRequestTopicPartition) int32 { return p.Partition })
		x := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		x.Topic, x.Partitions = q.Topic, make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(q.Partitions))
		each(len(q.Partitions), func(i int) {
			p, y := &q.Partitions[i], &x.Partitions[i]
			y.Default()
			if y.Partition, y.ErrorCode = p.Partition, partitionOf(t, p.Partition, code); y.ErrorCode == 0 {
				y.ErrorCode, y.ErrorMessage = c.l.move(ctx, t, p.Partition, p.Replicas, r.AllowReplicationFactorChange)
			}
		})
		a.Topics = append(a.Topics, x)
	}
	return a
}

// move begins to move one partition to other brokers. Nil replicas cancel the move that has begun.
func (l *Listener) move(ctx context.Context, t partition.Topic, n int32, replicas []int32, resize bool) (int16, *string) {
	st, p := t.Partitions[n], samsa.PartitionID(n)
	if replicas == nil {
		if st.Target == nil {
			return refuse(noReassignment, fmt.Sprintf("partition %s/%d is not being moved", t.Config.Name, n))
		}
		return assignmentError(l.cfg.Client.CancelReassign(ctx, t.Config.Name, p))
	}
	if has := replicasOf(st); !resize && len(replicas) != has {
		return refuse(invalidReplication, fmt.Sprintf("partition %s/%d has %d replicas, and the request names %d brokers", t.Config.Name, n, has, len(replicas)))
	}
	return assignmentError(l.cfg.Client.Reassign(ctx, t.Config.Name, p, brokersOf(replicas)))
}

// replicasOf returns how many replicas a partition has, or will have after the move that has begun.
func replicasOf(st *partition.State) int {
	if st.Target != nil {
		return len(st.Target)
	}
	return len(st.Replicas)
}

func brokersOf(ids []int32) []samsa.BrokerID {
	all := make([]samsa.BrokerID, len(ids))
	for i, id := range ids {
		all[i] = samsa.BrokerID(id)
	}
	return all
}

// assignmentError is explain for an error that is about the brokers of a partition.
func assignmentError(err error) (int16, *string) {
	if errors.Is(err, partition.InvalidReplicas) || errors.Is(err, partition.NotEnoughReplicas) {
		return refuse(invalidAssignment, err.Error())
	}
	return explain(err)
}

// listReassignments shows the partitions that are being moved.
func (c *conn) listReassignments(ctx context.Context, r *kmsg.ListPartitionReassignmentsRequest) kmsg.Response {
	a := kmsg.NewPtrListPartitionReassignmentsResponse()
	c.l.refresh(ctx)
	wanted := make(map[string][]int32, len(r.Topics))
	for _, q := range r.Topics {
		wanted[q.Topic] = append(wanted[q.Topic], q.Partitions...)
	}
	for _, t := range c.l.router.View.Topics() {
		x := kmsg.NewListPartitionReassignmentsResponseTopic()
		x.Topic = t.Config.Name
		for n, st := range t.Partitions {
			if st.Target == nil || r.Topics != nil && !slices.Contains(wanted[x.Topic], int32(n)) {
				continue
			}
			y := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
			y.Partition, y.Replicas = int32(n), numbersOf(st.Replicas)
			y.AddingReplicas, y.RemovingReplicas = numbersOf(st.Adding()), numbersOf(st.Removing())
			x.Partitions = append(x.Partitions, y)
		}
		if len(x.Partitions) > 0 && c.allowed(samsa.OpDescribe, x.Topic, "") {
			a.Topics = append(a.Topics, x)
		}
	}
	return a
}

// chooseDirs accepts the only directory that a broker has. kafka-reassign-partitions.sh asks for it when it moves
// partitions back.
func (c *conn) chooseDirs(ctx context.Context, r *kmsg.AlterReplicaLogDirsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrAlterReplicaLogDirsResponse()
	for _, d := range r.Dirs {
		known := slices.ContainsFunc(c.l.router.View.Brokers(), func(b partition.Broker) bool { return d.Dir == fmt.Sprintf("broker-%d", b.ID) })
		for _, q := range d.Topics {
			t, code := c.topicFor(ctx, samsa.OpOperate, q.Topic)
			if code == 0 && !known {
				code = dirNotFound
			}
			x := kmsg.NewAlterReplicaLogDirsResponseTopic()
			x.Topic = q.Topic
			for _, n := range q.Partitions {
				x.Partitions = append(x.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: n, ErrorCode: partitionOf(t, n, code)})
			}
			a.Topics = append(a.Topics, x)
		}
	}
	return a
}

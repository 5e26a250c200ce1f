package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeLogDirs, versions 0 to 4.
//
// Reports the size and lag of the replicas on this listener's broker, for the topics on which the
// client has OpDescribe. Each broker appears as one directory, named broker-<id>. The listener with
// the lowest ID also reports the brokers that have no listener, because clients know no address for
// them.

func (c *conn) handleDescribeLogDirs(ctx context.Context, req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	if resp.ErrorCode = c.checkACL(onCluster(acl.Describe)); resp.ErrorCode != 0 {
		return resp
	}
	nodes := c.listener.advertisedBrokers()
	for _, b := range c.listener.router.View.Brokers() {
		reporter := nodes[0].id
		if slices.ContainsFunc(nodes, func(n advertisedBroker) bool { return n.id == b.ID }) {
			reporter = b.ID
		}
		if reporter == c.listener.localBrokerID && !b.Fenced {
			resp.Dirs = append(resp.Dirs, c.describeLogDir(ctx, b.ID, c.requestedReplicas(req, b.ID)))
		}
	}
	return resp
}

// requestedReplicas returns the requested partitions that have a replica on the broker and that the
// client may describe.
func (c *conn) requestedReplicas(req *kmsg.DescribeLogDirsRequest, broker partition.BrokerID) (ids []partition.ID) {
	wanted := partitionFilter{all: req.Topics == nil}
	for _, reqTopic := range req.Topics {
		wanted.add(reqTopic.Topic, reqTopic.Partitions)
	}
	for _, t := range wanted.topics(c.listener.router.View) {
		if !c.hasPermission(onTopic(acl.Describe, t.Config.Name)) {
			continue
		}
		for _, n := range wanted.partitions(t) {
			if slices.Contains(t.Partitions[n].Replicas, broker) {
				ids = append(ids, partition.ID{Topic: t.ID, Partition: partition.PartitionID(n)})
			}
		}
	}
	return ids
}

// describeLogDir queries a broker for the sizes of its replicas. If any query fails, the whole
// directory reports an error.
func (c *conn) describeLogDir(ctx context.Context, broker partition.BrokerID, ids []partition.ID) kmsg.DescribeLogDirsResponseDir {
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = fmt.Sprintf("broker-%d", broker)
	sizes := make([]kmsg.DescribeLogDirsResponseDirTopicPartition, len(ids))
	var mu sync.Mutex
	forEachParallel(len(ids), func(i int) {
		size, lag, err := c.listener.replicaSizeAndLag(ctx, broker, ids[i])
		sizes[i].Partition, sizes[i].Size, sizes[i].OffsetLag = int32(ids[i].Partition), size, lag
		if err != nil {
			mu.Lock()
			defer mu.Unlock()
			dir.ErrorCode = errcode.KafkaStorageError
		}
	})
	if dir.ErrorCode != 0 {
		return dir
	}
	for i, id := range ids {
		if i == 0 || ids[i-1].Topic != id.Topic {
			t, _ := c.listener.router.View.TopicByID(id.Topic)
			dir.Topics = append(dir.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Config.Name})
		}
		last := &dir.Topics[len(dir.Topics)-1]
		last.Partitions = append(last.Partitions, sizes[i])
	}
	return dir
}

// replicaSizeAndLag returns the size of a replica in bytes, and by how many offsets it trails the
// leader's high watermark.
func (l *Listener) replicaSizeAndLag(ctx context.Context, broker partition.BrokerID, id partition.ID) (size, lag int64, err error) {
	info, err := l.router.Info(ctx, broker, partition.InfoRequest{ID: id, Size: true})
	if leader := l.leaderOf(id); err == nil && leader != broker && leader != partition.NoBroker {
		if leaderInfo, err := l.router.Info(ctx, leader, partition.InfoRequest{ID: id}); err == nil && leaderInfo.Held(broker) >= 0 {
			lag = max(int64(leaderInfo.HighWatermark-leaderInfo.Held(broker)), 0)
		}
	}
	return info.Size, lag, err
}

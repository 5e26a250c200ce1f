package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeLogDirs shows the size of each partition's copy at this listener's broker. Brokers without a listener are
// shown by the first listener, because clients know no other address for them. Each broker counts as one directory.
func (c *conn) describeLogDirs(ctx context.Context, r *kmsg.DescribeLogDirsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	a := kmsg.NewPtrDescribeLogDirsResponse()
	nodes := c.l.online()
	for _, b := range c.l.router.View.Brokers() {
		shown := nodes[0].id
		if slices.ContainsFunc(nodes, func(n node) bool { return n.id == b.ID }) {
			shown = b.ID
		}
		if shown == c.l.self && !b.Fenced {
			a.Dirs = append(a.Dirs, c.logDir(ctx, b.ID, c.copies(r, b.ID)))
		}
	}
	return a
}

// copies returns the partitions of a request that a broker keeps, and that the client may see.
func (c *conn) copies(r *kmsg.DescribeLogDirsRequest, broker partition.BrokerID) (ids []partition.ID) {
	wanted := make(map[string][]int32, len(r.Topics))
	for _, q := range r.Topics {
		wanted[q.Topic] = append(wanted[q.Topic], q.Partitions...)
	}
	for _, t := range c.l.router.View.Topics() {
		ns, named := wanted[t.Config.Name]
		if r.Topics != nil && !named || !c.allowed(samsa.OpDescribe, t.Config.Name, "") {
			continue
		}
		for n, st := range t.Partitions {
			if slices.Contains(st.Replicas, broker) && (r.Topics == nil || slices.Contains(ns, int32(n))) {
				ids = append(ids, partition.ID{Topic: t.ID, Partition: partition.PartitionID(n)})
			}
		}
	}
	return ids
}

// logDir asks a broker for the sizes of its copies. If the broker does not answer for one of them, the directory has
// an error.
func (c *conn) logDir(ctx context.Context, broker partition.BrokerID, ids []partition.ID) kmsg.DescribeLogDirsResponseDir {
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = fmt.Sprintf("broker-%d", broker)
	sizes := make([]kmsg.DescribeLogDirsResponseDirTopicPartition, len(ids))
	var mu sync.Mutex
	each(len(ids), func(i int) {
		size, lag, err := c.l.sizeOf(ctx, broker, ids[i])
		sizes[i].Partition, sizes[i].Size, sizes[i].OffsetLag = int32(ids[i].Partition), size, lag
		if err != nil {
			mu.Lock()
			defer mu.Unlock()
			dir.ErrorCode = storageError
		}
	})
	if dir.ErrorCode != 0 {
		return dir
	}
	for i, id := range ids {
		if i == 0 || ids[i-1].Topic != id.Topic {
			t, _ := c.l.router.View.TopicByID(id.Topic)
			dir.Topics = append(dir.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Config.Name})
		}
		last := &dir.Topics[len(dir.Topics)-1]
		last.Partitions = append(last.Partitions, sizes[i])
	}
	return dir
}

// sizeOf returns the bytes of a copy, and how many records it is behind its leader.
func (l *Listener) sizeOf(ctx context.Context, broker partition.BrokerID, id partition.ID) (size, lag int64, err error) {
	own, err := l.router.Info(ctx, broker, partition.InfoRequest{ID: id, Size: true})
	if leader := l.leaderOf(id); err == nil && leader != broker && leader != partition.NoBroker {
		if at, err := l.router.Info(ctx, leader, partition.InfoRequest{ID: id}); err == nil && at.Held(broker) >= 0 {
			lag = max(int64(at.HighWatermark-at.Held(broker)), 0)
		}
	}
	return own.Size, lag, err
}

package node

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// BenchmarkProduce measures an acks=all request with a 1 KiB batch on a single in-memory broker.
func BenchmarkProduce(b *testing.B) {
	for _, durability := range []partition.Durability{partition.Synced, partition.Unsynced} {
		for _, callers := range []int{1, 64} {
			b.Run(fmt.Sprintf("%v/%d callers", durability, callers), func(b *testing.B) {
				c := newCluster(b, 1)
				require.NoError(b, c.stopBroker(1))
				cfg := c.brokerConfig(1)
				cfg.FS, cfg.Incarnation[2] = log.NewMemFS(), 1 // avoids the overhead of the fault-injecting disk
				alone, err := Open(context.Background(), cfg)
				require.NoError(b, err)
				c.quorum = newFakeQuorum()
				c.quorum.setLeader(1)
				c.runNode(1, alone)
				c.waitUnfenced(1)
				id := c.createTopic(partition.TopicConfig{Name: "rides", Durability: durability, SegmentBytes: 1 << 30})
				n, data := c.node(1), newBatch(1, 1000)
				b.SetBytes(int64(len(data)))
				b.ReportAllocs()
				b.SetParallelism(callers)
				b.ResetTimer()
				if callers == 1 {
					for b.Loop() {
						mustProduce(b, n, id, data)
					}
					return
				}
				b.RunParallel(func(pb *testing.PB) {
					for pb.Next() {
						mustProduce(b, n, id, data)
					}
				})
			})
		}
	}
}

func mustProduce(b *testing.B, n *Node, id partition.ID, data log.Batch) {
	if code := n.Produce(b.Context(), acksAllRequest(id), data).Code; code != partition.OK {
		b.Error(code)
	}
}

package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/transport"
)

// If syncs cost nothing, each append is flushed at once and the next fetch acknowledges it, so no
// separate ack request is sent.
func TestEagerFlushSendsNoSeparateAck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		for id := partition.BrokerID(1); id <= 3; id++ {
			c.brokers[id] = &testBroker{id: id}
			cfg := c.config(id)
			cfg.FS = log.NewMemFS()
			n, err := Open(cfg)
			require.NoError(t, err)
			c.run(id, n)
			c.waitUnfenced(id)
		}
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
		c.waitISR(id, 3)
		leader := c.leader(id)
		require.Equal(t, partition.OK, leader.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		time.Sleep(100 * time.Millisecond)
		acks := 0
		c.interceptFetches(func(_, _ transport.Addr, req replica.FetchRequest) bool {
			for _, p := range req.Partitions {
				if p.MaxBytes == 0 {
					acks++
				}
			}
			return false
		})
		begun := time.Now()
		for range 20 {
			require.Equal(t, partition.OK, leader.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		}
		require.Zero(t, time.Since(begun))
		require.Zero(t, acks)
		for _, m := range c.brokers {
			l := m.node.replica(id).Log
			require.EqualValues(t, 21, l.Flushed(), "of broker %d", m.id)
		}
	})
}

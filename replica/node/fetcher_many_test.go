package node

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/transport"
)

// An activeCluster has three brokers. All the partitions that broker 1 leads are active.
type activeCluster struct {
	*testCluster
	ids []partition.ID // of those partitions
}

func newActiveCluster(t *testing.T, partitions int) *activeCluster {
	return newActiveClusterWithMinISR(t, partitions, 2)
}

func newActiveClusterWithMinISR(t *testing.T, partitions, minISR int) *activeCluster {
	c := &activeCluster{testCluster: newCluster(t, 3)}
	id := c.createTopic(partition.TopicConfig{Name: "rides", Partitions: 3 * partitions, Replicas: 3, MinISR: minISR})
	for ; int(id.Partition) < 3*partitions; id.Partition++ {
		c.waitForISRSize(id, 3)
		if c.leaderNode(id) == c.node(1) {
			c.ids = append(c.ids, id)
		}
	}
	require.Len(t, c.ids, partitions)
	for range 4 {
		var producers sync.WaitGroup
		for _, id := range c.ids {
			producers.Go(func() { c.produce(id) })
		}
		producers.Wait()
		time.Sleep(150 * time.Millisecond)
	}
	return c
}

func (c *activeCluster) produce(id partition.ID) {
	assert.Equal(c.t, partition.OK, c.node(1).Produce(c.t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
}

// followersHaveHighWatermark reports whether both followers have the leader's high watermark.
func (c *activeCluster) followersHaveHighWatermark(id partition.ID) bool {
	synctest.Wait()
	high := c.node(1).replica(id).HighWatermark()
	return c.node(2).replica(id).HighWatermark() == high && c.node(3).replica(id).HighWatermark() == high
}

func TestFetchListsOnlyChangedPartitionsIfManyAreActive(t *testing.T) {
	sample.Heavy(t)
	for name, tt := range map[string]struct {
		partitions int
		listed     int // by the largest request
	}{
		"few":  {manyPartitions - 1, manyPartitions - 1},
		"many": {manyPartitions, 2}, // one has records, and the one before it a high watermark
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newActiveCluster(t, tt.partitions)
				var fetches, listed atomic.Int64
				c.interceptFetches(func(_, to transport.Addr, req replica.FetchRequest) bool {
					if string(to) == brokerAddr(1) {
						fetches.Add(1)
						listed.Store(max(listed.Load(), int64(len(req.Partitions))))
					}
					return false
				})
				const records = 40
				for _, id := range c.ids[:records] {
					c.produce(id)
					time.Sleep(time.Millisecond)
				}
				require.EqualValues(t, tt.listed, listed.Load())
				require.EqualValues(t, 2*records, fetches.Load(), "neither acks nor high watermarks need requests of their own")
			})
		})
	}
}

func TestSessionDefersHighWatermarkUntilNextRecordsOrShortDelay(t *testing.T) {
	sample.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := newActiveCluster(t, manyPartitions)
		first, second := c.ids[0], c.ids[1]

		c.produce(first)
		time.Sleep(remoteHighWatermarkDelay - 1)
		require.False(t, c.followersHaveHighWatermark(first))
		time.Sleep(1)
		require.True(t, c.followersHaveHighWatermark(first), "without further records")

		c.produce(first)
		synctest.Wait()
		began := time.Now()
		c.produce(first)
		require.Zero(t, time.Since(began), "records do not wait with their partition's high watermark")

		synctest.Wait()
		c.produce(second)
		require.True(t, c.followersHaveHighWatermark(first), "with the records of another partition")
	})
}

func TestSessionDefersStaleHighWatermarkOnlyOnRequest(t *testing.T) {
	for deferInSession, want := range map[bool]time.Duration{false: 0, true: remoteHighWatermarkDelay} {
		synctest.Test(t, func(t *testing.T) {
			_, id, n, follower := newManualFollowerCluster(t)
			go n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10))
			synctest.Wait()
			req := fetchRequest(n, follower, id, 1<<40, 1, 1<<20) // its ack advances the high watermark
			req.Cold = true
			req.DeferInSession = deferInSession
			began := time.Now()
			resp, _ := n.handleDecodedFetch(t.Context(), req)
			require.Equal(t, want, time.Since(began))
			require.Equal(t, deferInSession, resp.DeferInSession)
			require.Equal(t, log.Offset(1), resp.Partitions[0].HighWatermark)
		})
	}
}

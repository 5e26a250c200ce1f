package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestClusterInfoReportsBrokersAndUnderReplication(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 3, Replicas: 3, MinISR: 2}))
		info := client.Cluster()
		require.Len(t, info.ID, 32)
		require.Equal(t, brokerIDs(1, 2, 3), info.Voters)
		require.Contains(t, info.Voters, info.Controller)
		require.Empty(t, info.UnderReplicated)
		for _, b := range info.Brokers {
			require.Equal(t, 3, b.Replicas)
			require.Equal(t, 1, b.Leading)
		}
		require.Equal(t, info, c.Broker(1).Client().Cluster(), "a broker's client sees the same")
		require.Equal(t, samsa.ClientStats{Topics: 1, Partitions: 3}, client.Stats())

		require.NoError(t, c.Kill(2))
		waitUntil(ctx, t, "under-replicated partitions", func() bool { return len(client.Cluster().UnderReplicated) == 3 })
		require.Empty(t, client.Cluster().BelowMinISR)
		require.True(t, client.Cluster().Brokers[1].Fenced)
		require.Equal(t, 3, client.Stats().UnderReplicated)
		for _, p := range mustInfo(ctx, t, client, ordersTopic).Partitions {
			require.Len(t, p.Lag, 2)
		}
	})
}

// Without a quorum, the metadata still lists dead brokers as alive. Client.Cluster must report
// their partitions as offline anyway, for both embedded and dialed clients, and whether the brokers
// are dead or hung.
func TestClusterInfoReportsOfflinePartitionsWithoutQuorum(t *testing.T) {
	for _, killed := range []bool{true, false} {
		t.Run(fmt.Sprintf("killed=%v", killed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx := t.Context()
				c := samsatest.Start(t, 3)
				var led [4]samsa.TopicPartition
				for id := samsa.BrokerID(1); id <= 3; id++ {
					name := fmt.Sprint("led-by-", id)
					require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: name}))
					require.NoError(t, c.WaitISR(ctx, name, 3))
					require.NoError(t, c.Client().TransferLeader(ctx, name, 0, id))
					led[id] = samsa.TopicPartition{Topic: name}
				}
				require.Empty(t, c.Client().Cluster().Offline)
				left := c.Client().Cluster().Controller
				for _, id := range c.Brokers() { // pause both at once, or the controller fences the first
					if id != left {
						c.Pause(id)
					}
				}
				for _, id := range c.Brokers() {
					if id != left && killed {
						require.NoError(t, c.Kill(id))
					}
				}
				time.Sleep(4 * time.Second) // two election timeouts, plus time to notify the client
				for _, client := range []*samsa.Client{c.Broker(left).Client(), c.Client()} {
					begun := time.Now()
					info := client.Cluster()
					require.LessOrEqual(t, time.Since(begun), time.Second)
					var dead []samsa.TopicPartition
					for id, p := range led {
						if id > 0 && samsa.BrokerID(id) != left {
							dead = append(dead, p)
							require.True(t, info.Brokers[id-1].Silent)
						}
					}
					require.Equal(t, dead, info.Offline)
					require.Equal(t, led[1:], info.BelowMinISR)
					require.Equal(t, led[1:], info.UnderReplicated)
					require.False(t, info.Brokers[left-1].Silent)
					stats := client.Stats()
					require.Equal(t, []int{2, 3}, []int{stats.Offline, stats.BelowMinISR})
				}
				for _, id := range c.Brokers() {
					if c.Broker(id) == nil {
						require.NoError(t, c.Restart(ctx, id))
					}
					c.Resume(id)
				}
				for _, p := range led[1:] {
					require.NoError(t, c.WaitISR(ctx, p.Topic, 3))
				}
				info := c.Client().Cluster()
				require.Empty(t, info.Offline)
				require.Empty(t, info.BelowMinISR)
			})
		})
	}
}

// A non-voting broker receives no metadata updates once the voters are gone, but must still report
// their partitions as offline.
func TestClusterInfoOnNonVoterReportsOfflinePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		network := transport.NewNetwork()
		open := func(id samsa.BrokerID, addr string) *samsa.Broker {
			b, err := samsa.Open(ctx, samsa.Config{InMemory: true, ID: id, Addr: addr, Transport: network, Voters: []samsa.Voter{{ID: 1, Addr: "a"}}})
			require.NoError(t, err)
			require.NoError(t, b.Ready(ctx))
			return b
		}
		voter, other := open(1, "a"), open(2, "b")
		defer other.Close()
		require.NoError(t, other.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t", Replicas: 1, Partitions: 2}))
		require.Empty(t, other.Client().Cluster().Offline)
		require.NoError(t, voter.Close())
		time.Sleep(3 * time.Second) // one session timeout
		require.Len(t, other.Client().Cluster().Offline, 1)
	})
}

// A new leader whose ISR is below MinISR does not know the high watermark, possibly for days. Info
// must still return promptly with the other fields.
func TestPartitionInfoReturnsWhileHighWatermarkIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := samsatest.Start(t, 3)
		client, err := c.Dial(ctx)
		require.NoError(t, err)
		defer client.Close()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Replicas: 2, MinISR: 2}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: ordersTopic, Value: []byte("a")})
		require.NoError(t, err)
		p := client.Topic(ordersTopic).Partition(0)
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(1), info.HighWatermark)

		require.NoError(t, c.Kill(info.ISR[0]+info.ISR[1]-info.Leader))
		require.NoError(t, c.WaitISR(ctx, ordersTopic, 1))
		require.NoError(t, c.Kill(info.Leader))
		require.NoError(t, c.Restart(ctx, info.Leader))
		_, err = c.Leader(ctx, ordersTopic, 0)
		require.NoError(t, err)
		begun := time.Now()
		after, err := p.Info(ctx)
		require.NoError(t, err)
		require.Less(t, time.Since(begun), 3*time.Second)
		require.Equal(t, info.Leader, after.Leader)
		require.Equal(t, []samsa.Offset{0, -1, 1}, []samsa.Offset{after.Start, after.HighWatermark, after.End})
	})
}

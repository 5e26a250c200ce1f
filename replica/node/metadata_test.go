package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A broker that restores a snapshot behaves like one that applied every entry, whether or not it
// had already applied some.
func TestBrokerResumesFromMetadataSnapshot(t *testing.T) {
	for _, running := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3)
			id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
			c.waitForISRSize(id, 3)
			require.NoError(t, c.stopBroker(3))
			second := c.createTopic(partition.TopicConfig{Name: "second", Replicas: 2, MinISR: 1})
			require.Equal(t, partition.OK, c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)

			n, err := Open(context.Background(), c.brokerConfig(3))
			require.NoError(t, err)
			c.quorum.mu.Lock()
			if running {
				early := c.quorum.entries[:3]
				for i, e := range early {
					n.Apply(log.Offset(i+1), e)
				}
			}
			state, err := c.quorum.nodes[1].Snapshot()
			require.NoError(t, err)
			index := log.Offset(len(c.quorum.entries))
			require.NoError(t, n.Restore(index, state))
			c.quorum.nodes[3] = n // it receives later entries like the other nodes
			c.quorum.mu.Unlock()
			again, err := n.Snapshot()
			require.NoError(t, err)
			require.Equal(t, state, again)
			c.runNode(3, n)
			c.waitForISRSize(id, 3)
			third := c.createTopic(partition.TopicConfig{Name: "third", Replicas: 3, MinISR: 3})
			for _, p := range []partition.ID{id, second, third} {
				require.Equal(t, partition.OK, c.leaderNode(p).Produce(t.Context(), acksAllRequest(p), newBatch(1, 10)).Code)
			}
			_, known := n.Topic("third")
			require.True(t, known)
		})
	}
}

func TestBrokerRejectsInvalidMetadataSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.createTopic(partition.TopicConfig{Name: "rides"})
		n := c.brokers[1].node
		state, err := n.Snapshot()
		require.NoError(t, err)
		require.Error(t, n.Restore(1000, state[:len(state)-1]))
		offset, _ := n.Changed()
		require.ErrorContains(t, n.Restore(offset-1, state), "is said to be of entry")
		require.NoError(t, c.stopBroker(1))
		_, err = n.Snapshot()
		require.Error(t, err, "the node has stopped")
	})
}

func TestBrokerReportsPartitionOffsetsAndMetadataChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		n := c.node(1)
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(4, 10)).Code)
		st, _ := n.State(id)
		require.Equal(t, partition.InfoResponse{Epoch: st.Epoch, Leader: 1, HighWatermark: 4, End: 4}, n.HandleInfo(t.Context(), partition.InfoRequest{ID: id}))
		require.EqualValues(t, len(newBatch(4, 10)), n.HandleInfo(t.Context(), partition.InfoRequest{ID: id, Size: true}).Size)
		require.Equal(t, partition.UnknownPartition, n.HandleInfo(t.Context(), partition.InfoRequest{}).Code)

		poll := func(req partition.MetadataRequest) partition.Image {
			image, _ := n.PollMetadata(t.Context(), req, 0)
			return image
		}
		image := poll(partition.MetadataRequest{After: -1, MaxWaitMs: 60_000})
		require.Len(t, image.Topics, 1)
		begun := time.Now()
		require.Equal(t, image.Offset, poll(partition.MetadataRequest{After: image.Offset, Controller: 1, MaxWaitMs: 700}).Offset)
		require.Equal(t, 700*time.Millisecond, time.Since(begun))
		// If nothing has changed, the response omits the brokers and topics.
		idle := poll(partition.MetadataRequest{After: image.Offset, Controller: 1, MaxWaitMs: 700, Cluster: image.Cluster})
		require.Equal(t, partition.Image{Cluster: image.Cluster, Offset: image.Offset, Controller: 1, Voters: image.Voters}, idle)
		newer := make(chan partition.Image, 1)
		go func() {
			newer <- poll(partition.MetadataRequest{After: image.Offset, Controller: 1, MaxWaitMs: 60_000})
		}()
		time.Sleep(time.Second)
		c.createTopic(partition.TopicConfig{Name: "more"})
		require.Greater(t, (<-newer).Offset, image.Offset)

		// A controller change is reported even though it is not a metadata record.
		image = n.Image()
		begun = time.Now()
		old := partition.MetadataRequest{After: image.Offset, Controller: 3, MaxWaitMs: 60_000}
		require.Equal(t, partition.BrokerID(1), poll(old).Controller)
		require.Zero(t, time.Since(begun))
		old.After++ // a client with newer metadata may be right about the controller
		old.MaxWaitMs = 300
		poll(old)
		require.Equal(t, 300*time.Millisecond, time.Since(begun))
		go func() {
			newer <- poll(partition.MetadataRequest{After: image.Offset, Controller: 1, MaxWaitMs: 60_000})
		}()
		synctest.Wait()
		c.quorum.setLeader(2)
		require.Equal(t, partition.BrokerID(2), (<-newer).Controller)
		require.Equal(t, 300*time.Millisecond, time.Since(begun))
	})
}

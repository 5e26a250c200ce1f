package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A topic that is deleted while its replica is being created leaves no directory behind.
func TestTopicDeletedDuringCreationLeavesNoDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		disk := c.brokers[1].disk
		end := disk.Inject(logtest.Fault{Op: logtest.Create, Name: "partition*", Hold: true})
		id := partition.ID{Topic: partition.UUID{0x55}}
		resp := c.node(1).HandleCreateTopic(t.Context(), partition.CreateTopicRequest{Config: partition.TopicConfig{Name: "late", Partitions: 1}}, id.Topic)
		require.Equal(t, partition.OK, resp.Code, resp.Text)
		time.Sleep(time.Second)
		got := c.node(1).HandleChange(t.Context(), partition.DeleteTopicRequest{Name: "late", Topic: id.Topic})
		require.Equal(t, partition.OK, got.Code)
		time.Sleep(time.Second)
		end()
		time.Sleep(20 * time.Second)
		names, err := disk.ReadDir("data")
		require.NoError(t, err)
		t.Log(names)
		made := names
		c.kill(1)
		c.start(1)
		c.waitUnfenced(1)
		time.Sleep(20 * time.Second)
		names, err = disk.ReadDir("data")
		require.NoError(t, err)
		t.Log("after a restart", names)
		require.NotContains(t, made, "late-0")
	})
}

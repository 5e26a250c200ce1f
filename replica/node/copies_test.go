package node

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A replacement directory marks its replica list as complete only once all previously assigned
// partitions are listed. Until then, a newly created replica may be replacing a lost one, and must
// not be trusted to have the acknowledged records.
func TestWipedBrokerIsNotElectedAfterCrashBeforeCreatingReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 1, Partitions: 3})
		for c.leader(id).self == 1 { // broker 1 runs the controller
			id.Partition++
			c.waitFor("leader", func() bool { return c.leader(id) != nil })
		}
		n := c.leader(id)
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		c.waitFor("the replica list to be complete", func() bool { return dataDirContains(t, c.brokers[n.self].disk, "whole") })
		c.kill(n.self)
		time.Sleep(time.Second)
		disk := logtest.NewDisk(log.NewMemFS())
		c.brokers[n.self].disk = disk
		disk.Inject(logtest.Fault{Op: logtest.Mkdir, Name: "rides-*", Every: 1, Err: syscall.ENOSPC})
		c.start(n.self)
		c.waitUnfenced(n.self)
		time.Sleep(10 * time.Second)
		require.False(t, dataDirContains(t, disk, "whole"), "the broker has no replica yet")
		disk.Fail(errors.New("killed"))
		c.kill(n.self)
		disk.Revive()
		c.start(n.self)
		c.waitUnfenced(n.self)
		time.Sleep(10 * time.Second)
		st, _ := c.node(1).State(id)
		require.Equal(t, partition.NoBroker, st.Leader)
		require.Equal(t, []partition.BrokerID{n.self}, st.LastKnownELR)
		require.True(t, dataDirContains(t, disk, "whole"))
	})
}

func dataDirContains(t *testing.T, fsys log.FS, name string) bool {
	t.Helper()
	names, err := fsys.ReadDir("data")
	require.NoError(t, err)
	return slices.Contains(names, name)
}

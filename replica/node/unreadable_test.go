package node

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// checkReadErrorsAtOpen opens a stopped broker repeatedly, failing each disk read in turn. Either
// Open fails, or only the affected replica is suspect.
func (c *testCluster) checkReadErrorsAtOpen(id partition.BrokerID, bad partition.ID) {
	c.t.Helper()
	disk, hit := c.brokers[id].disk, false
	for n := 1; n < 200; n++ {
		disk.FailNth(logtest.Read|logtest.Open, n, syscall.EIO)
		opened, err := Open(c.config(id))
		disk.Revive()
		if err != nil {
			require.ErrorIs(c.t, err, syscall.EIO)
			continue
		}
		for _, other := range opened.dir.IDs() {
			f := mustFind(opened, other)
			require.Equal(c.t, f.Log == nil, f.Suspect, "call %d", n)
			if f.Log != nil {
				continue
			}
			require.ErrorIs(c.t, f.Damage, syscall.EIO)
			require.Contains(c.t, opened.dir.Suspects(), other)
			hit = hit || other == bad
		}
		require.NoError(c.t, opened.Close())
	}
	require.True(c.t, hit)
}

// makeUnreadable stops a broker, and makes its replica of a partition fail to open at the next
// start. Only that replica has a segment that begins at offset 3.
func (c *testCluster) makeUnreadable(id partition.BrokerID, bad partition.ID) {
	c.t.Helper()
	require.True(c.t, c.node(id).replica(bad).rollSegment())
	require.NoError(c.t, c.stop(id))
	c.checkReadErrorsAtOpen(id, bad)
	c.brokers[id].disk.Inject(logtest.Fault{Op: logtest.Open, Name: "00000000000000000003.log", Err: syscall.EIO})
}

// A read error keeps only the affected replica out of service. If the error was transient and there
// is no other replica, no records are lost.
func TestUnreadableReplicaDoesNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, bad, good := newBrokerWithTwoTopics(t)
		c.makeUnreadable(1, bad)
		c.start(1)
		c.waitUnfenced(1)
		c.waitFor("a leader for the intact partition", func() bool { return c.leader(good) != nil })
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(good), newBatch(1, 10)).Code)
		require.Equal(t, partition.ReplicaDamaged, c.node(1).Produce(t.Context(), acksAllRequest(bad), newBatch(1, 10)).Code)
		end, ok := c.node(1).logEnd(bad)
		require.True(t, ok && end.Damaged)
		require.Contains(t, c.node(1).damageOf(bad), syscall.EIO.Error())

		require.NoError(t, c.stop(1))
		c.start(1)
		c.waitFor("a leader for the formerly unreadable partition", func() bool { return c.leader(bad) != nil })
		require.Equal(t, log.Offset(3), c.node(1).Produce(t.Context(), acksAllRequest(bad), newBatch(1, 10)).First)
	})
}

// A failed sync while opening a replica affects the whole broker, because it is then unknown what
// else on the disk is durable.
func TestOpenFailsOnSyncError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(3, 10)).Code)
		c.kill(1)
		disk := c.brokers[1].disk
		refused := 0
		for n := 1; n < 40; n++ {
			f, err := disk.Open("data/rides-0/00000000000000000000.log") // gives recovery a torn write to truncate
			require.NoError(t, err)
			_, err = f.WriteAt([]byte(strings.Repeat("torn", 30)), int64(len(newBatch(3, 10))))
			require.NoError(t, err)
			require.NoError(t, f.Close())
			disk.FailNth(logtest.Sync|logtest.SyncDir, n, syscall.EIO)
			opened, err := Open(c.config(1))
			disk.Fail(errKilled)
			if err != nil {
				refused++
			} else {
				require.NotNil(t, mustFind(opened, id).Log, "call %d", n)
				_ = opened.Close()
			}
			disk.Revive()
		}
		require.Greater(t, refused, 5)
	})
}

// If other replicas exist, an unreadable one leaves the ISR, is rebuilt, and rejoins.
func TestUnreadableReplicaIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		bad := c.createTopic(partition.TopicConfig{Name: "bad", Replicas: 3})
		c.waitISR(bad, 3)
		require.Equal(t, partition.OK, c.leader(bad).Produce(t.Context(), acksAllRequest(bad), newBatch(3, 10)).Code)
		other := partition.BrokerID(2)
		if c.leader(bad) == c.node(2) {
			other = 3
		}
		c.makeUnreadable(other, bad)
		c.start(other)
		require.Equal(t, []partition.ID{bad}, c.node(other).dir.Suspects())
		c.waitFor("the replica to be rebuilt", func() bool {
			r := c.node(other).replica(bad)
			return r != nil && c.node(other).damageOf(bad) == "" && !r.Behind.Load()
		})
		c.waitISR(bad, 3)
		require.Equal(t, log.Offset(3), c.node(other).replica(bad).Log.End())
	})
}

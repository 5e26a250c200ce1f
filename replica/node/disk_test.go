package node

import (
	"encoding/hex"
	"errors"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// fileHex returns a file's contents as hex, or "" if it does not exist.
func fileHex(t testing.TB, fsys log.FS, name string) string {
	f, err := fsys.Open(name)
	if err != nil {
		return ""
	}
	defer f.Close()
	size, err := f.Size()
	require.NoError(t, err)
	b := make([]byte, size)
	_, err = f.ReadAt(b, 0)
	require.NoError(t, err)
	return hex.EncodeToString(b)
}

// Nothing may be written while the previous clean-shutdown marker still exists.
func TestOpenFailsIfCleanMarkRemovalIsNotDurable(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	c := &testCluster{t: t, brokers: map[partition.BrokerID]*testBroker{1: {id: 1, disk: disk}}}
	require.NoError(t, disk.MkdirAll("data"))
	writeCleanMark(t, disk, 5)
	disk.FailNth(logtest.SyncDir, 1, errors.New("bad disk"))
	_, err := Open(c.config(1))
	require.ErrorContains(t, err, "bad disk")
}

func TestCloseWritesCleanMarkUnlessNodeFailed(t *testing.T) {
	for _, tt := range []struct {
		name string
		run  func(c *testCluster) // called with a running broker
		want partition.BrokerEpoch
	}{
		{"after a clean shutdown", func(c *testCluster) {
			c.waitUnfenced(1)
			require.NoError(t, c.stop(1))
		}, 9},
		{"not after a failure", func(c *testCluster) {
			c.waitUnfenced(1)
			c.node(1).Fail(errors.New("no more"))
			require.ErrorContains(t, c.stop(1), "no more")
		}, 0},
		{"not after a failure that comes while it stops", func(c *testCluster) {
			c.waitUnfenced(1)
			m := c.brokers[1]
			m.cancel()
			<-m.runErr
			m.node.Fail(errors.New("too late to be told"))
			m.runErr <- nil
			require.NoError(t, c.stop(1))
		}, 0},
		{"not by a second Close", func(c *testCluster) {
			c.waitUnfenced(1)
			n := c.node(1)
			require.NoError(t, c.stop(1))
			epoch := takeCleanMark(t, c.brokers[1].disk)
			require.NotZero(t, epoch)
			require.NoError(t, n.Close())
		}, 0},
		{"the previous mark if the broker never registered", func(c *testCluster) {
			c.quorum.setLeader(partition.NoBroker)
			require.NoError(t, c.stop(1))
			writeCleanMark(t, c.brokers[1].disk, 4)
			n, err := Open(c.config(1))
			require.NoError(t, err)
			require.Empty(t, fileHex(t, c.brokers[1].disk, "data/clean"))
			require.NoError(t, n.Close())
		}, 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1)
				epoch := c.node(1).Epoch()
				tt.run(c)
				if tt.want == 9 {
					tt.want = epoch
				}
				got := takeCleanMark(t, c.brokers[1].disk)
				require.Equal(t, tt.want, got)
			})
		})
	}
}

func TestUnsyncedTopicsAreSuspectAfterCrash(t *testing.T) {
	for _, tt := range []struct {
		name string
		stop func(c *testCluster)
		want []string // names of the suspect topics
	}{
		{"none after a clean shutdown", func(c *testCluster) { require.NoError(c.t, c.stop(1)) }, nil},
		{"unsynced topics after a kill", func(c *testCluster) { c.kill(1) }, []string{"fast"}},
		{"unsynced topics after a power failure", func(c *testCluster) {
			m := c.brokers[1]
			c.net.Detach("broker-1")
			require.NoError(c.t, m.disk.PowerFail(nil))
			_ = c.stop(1)
			m.disk.Revive()
		}, []string{"fast"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1)
				safe := c.createTopic(partition.TopicConfig{Name: "safe"})
				fast := c.createTopic(partition.TopicConfig{Name: "fast", Durability: partition.Unsynced})
				for _, id := range []partition.ID{safe, fast} {
					require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(3, 10)).Code)
				}
				tt.stop(c)
				n, err := Open(c.config(1))
				require.NoError(t, err)
				var got []string
				for _, id := range n.dir.Suspects() {
					got = append(got, mustFind(n, id).Topic.Name)
				}
				require.Equal(t, tt.want, got)
				require.NoError(t, n.Close())
			})
		})
	}
}

// A log that was truncated during recovery stays suspect until that has been reported to the
// controller.
func TestReplicaStaysSuspectUntilReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(3, 10)).Code)
		c.kill(1)
		disk := c.brokers[1].disk
		segment := "data/rides-0/00000000000000000000.log"
		f, err := disk.Open(segment)
		require.NoError(t, err)
		size, err := f.Size()
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("torn, and not zeros: this many bytes at least, and then some more of them, for a whole header"), size)
		require.NoError(t, err)
		require.NoError(t, f.Close())
		for range 2 { // each process dies before it registers
			n, err := Open(c.config(1))
			require.NoError(t, err)
			require.Equal(t, []partition.ID{id}, n.dir.Suspects())
			disk.Fail(errKilled)
			_ = n.Close()
			disk.Revive()
		}
		c.start(1)
		c.waitUnfenced(1)
		c.waitFor("balanced election", func() bool { return c.leader(id) != nil })
		c.kill(1)
		n, err := Open(c.config(1))
		require.NoError(t, err)
		require.Empty(t, n.dir.Suspects())
		require.NoError(t, n.Close())
	})
}

// newBrokerWithTwoTopics returns a single broker with two partitions of three records each.
func newBrokerWithTwoTopics(t *testing.T) (c *testCluster, bad, good partition.ID) {
	c = newCluster(t, 1)
	bad = c.createTopic(partition.TopicConfig{Name: "bad"})
	good = c.createTopic(partition.TopicConfig{Name: "good"})
	for _, id := range []partition.ID{bad, good} {
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(3, 10)).Code)
	}
	return c, bad, good
}

func TestDamagedPartitionDoesNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, bad, good := newBrokerWithTwoTopics(t)
		time.Sleep(2 * time.Second)
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(bad), newBatch(3, 10)).Code) // also checkpoints the flushed offset
		c.kill(1)
		require.NoError(t, c.brokers[1].disk.FlipBit("data/bad-0/00000000000000000000.log", 80, 1))
		c.start(1)
		c.waitUnfenced(1)
		c.waitFor("a leader for the intact partition", func() bool { return c.leader(good) != nil })
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(good), newBatch(1, 10)).Code)
		require.Equal(t, partition.ReplicaDamaged, c.node(1).Produce(t.Context(), acksAllRequest(bad), newBatch(1, 10)).Code)
		end, ok := c.node(1).logEnd(bad)
		require.True(t, ok && end.Damaged)
	})
}

// A transient read error must not make a partition start again from an empty log.
func TestOpenDoesNotSkipPartitionOnReadError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.createTopic(partition.TopicConfig{Name: "rides"})
		require.NoError(t, c.stop(1))
		for n := 1; n < 40; n++ {
			c.brokers[1].disk.FailNth(logtest.Read|logtest.Open, n, syscall.EIO)
			opened, err := Open(c.config(1))
			if err != nil {
				require.ErrorIs(t, err, syscall.EIO)
			} else {
				require.Len(t, opened.dir.IDs(), 1, "call %d", n)
				require.NoError(t, opened.Close())
			}
			c.brokers[1].disk.Revive()
		}
	})
}

// A former cluster has left behind the directory of a topic with the same name.
func TestTopicsWithSameNameUseSeparateLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		old := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(old), newBatch(5, 10)).Code)
		require.NoError(t, c.stop(1))
		c.quorum = newFakeQuorum()
		c.quorum.setLeader(1)
		c.start(1)
		c.waitUnfenced(1)
		c.createTopic(partition.TopicConfig{Name: "before"})
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.NotEqual(t, old, id)
		resp := c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10))
		require.Equal(t, partition.OK, resp.Code)
		require.Zero(t, resp.First)
		c.kill(1)
		n, err := Open(c.config(1))
		require.NoError(t, err)
		require.Equal(t, log.Offset(5), mustFind(n, old).Log.End())
		require.Equal(t, log.Offset(1), mustFind(n, id).Log.End())
		require.NoError(t, n.Close())
	})
}

// A flush checkpoints the flushed offset at most once per second, so a log that goes idle has
// synced records beyond its checkpoint. Without the periodic checkpoint, damage there would be
// mistaken for a torn write and truncated.
func TestIdleLogCheckpointsFlushedOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Retention: -1})
		for range 2 {
			require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(3, 100)).Code)
		}
		time.Sleep(logCheckpointInterval + time.Second)
		const dir = "data/rides-0"
		report, err := log.Verify(c.brokers[1].disk, dir)
		require.NoError(t, err)
		require.Equal(t, log.Offset(6), report.End)
		disk := c.brokers[1].disk
		c.net.Detach(transport.Addr(brokerAddr(1)))
		require.NoError(t, disk.PowerFail(nil))
		c.kill(1)
		require.NoError(t, disk.FlipBit(filepath.Join(dir, "00000000000000000000.log"), 2*int64(len(newBatch(3, 100)))-1, 0))
		c.start(1)
		c.waitFor("the damage", func() bool { return c.node(1).damageOf(id) != "" })
	})
}

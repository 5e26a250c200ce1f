package node

import (
	"context"
	"encoding/hex"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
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
func TestOpenFailsIfShutdownMarkerRemovalIsNotDurable(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	c := &testCluster{t: t, brokers: map[partition.BrokerID]*testBroker{1: {id: 1, disk: disk}}}
	require.NoError(t, disk.MkdirAll("data"))
	writeCleanShutdownMarker(t, disk, 5)
	disk.FailNth(logtest.SyncDir, 1, errors.New("bad disk"))
	_, err := Open(context.Background(), c.brokerConfig(1))
	require.ErrorContains(t, err, "bad disk")
}

func TestCloseWritesCleanShutdownMarkerUnlessNodeFailed(t *testing.T) {
	for _, tt := range []struct {
		name string
		run  func(c *testCluster) // called with a running broker
		want partition.BrokerEpoch
	}{
		{"after a clean shutdown", func(c *testCluster) {
			c.waitUnfenced(1)
			require.NoError(t, c.stopBroker(1))
		}, 9},
		{"not after a failure", func(c *testCluster) {
			c.waitUnfenced(1)
			c.node(1).Fail(errors.New("no more"))
			require.ErrorContains(t, c.stopBroker(1), "no more")
		}, 0},
		{"not after a failure that comes while it stops", func(c *testCluster) {
			c.waitUnfenced(1)
			m := c.brokers[1]
			m.cancel()
			<-m.runErr
			m.node.Fail(errors.New("too late to be told"))
			m.runErr <- nil
			require.NoError(t, c.stopBroker(1))
		}, 0},
		{"not by a second Close", func(c *testCluster) {
			c.waitUnfenced(1)
			n := c.node(1)
			require.NoError(t, c.stopBroker(1))
			epoch := takeCleanShutdownMarker(t, c.brokers[1].disk)
			require.NotZero(t, epoch)
			require.NoError(t, n.Close())
		}, 0},
		{"the previous mark if the broker never registered", func(c *testCluster) {
			c.quorum.setLeader(partition.NoBroker)
			require.NoError(t, c.stopBroker(1))
			writeCleanShutdownMarker(t, c.brokers[1].disk, 4)
			n, err := Open(context.Background(), c.brokerConfig(1))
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
				got := takeCleanShutdownMarker(t, c.brokers[1].disk)
				require.Equal(t, tt.want, got)
			})
		})
	}
}

func TestCrashFlagsUnsyncedTopicsForPossibleDataLoss(t *testing.T) {
	for _, tt := range []struct {
		name string
		stop func(c *testCluster)
		want []string // names of the suspect topics
	}{
		{"none after a clean shutdown", func(c *testCluster) { require.NoError(c.t, c.stopBroker(1)) }, nil},
		{"unsynced topics after a kill", func(c *testCluster) { c.killBroker(1) }, []string{"fast"}},
		{"unsynced topics after a power failure", func(c *testCluster) {
			m := c.brokers[1]
			c.net.Detach("broker-1")
			require.NoError(c.t, m.disk.PowerFail(nil))
			_ = c.stopBroker(1)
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
				n, err := Open(context.Background(), c.brokerConfig(1))
				require.NoError(t, err)
				var got []string
				for _, id := range n.dir.Suspects() {
					got = append(got, mustFindReplicaOnDisk(n, id).Topic.Name)
				}
				require.Equal(t, tt.want, got)
				require.NoError(t, n.Close())
			})
		})
	}
}

// A log that was truncated during recovery stays suspect until that has been reported to the
// controller.
func TestPossibleDataLossIsRememberedUntilReportedToController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(3, 10)).Code)
		c.killBroker(1)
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
			n, err := Open(context.Background(), c.brokerConfig(1))
			require.NoError(t, err)
			require.Equal(t, []partition.ID{id}, n.dir.Suspects())
			disk.Fail(errKilled)
			_ = n.Close()
			disk.Revive()
		}
		c.startBroker(1)
		c.waitUnfenced(1)
		c.waitFor("balanced election", func() bool { return c.leaderNode(id) != nil })
		c.killBroker(1)
		n, err := Open(context.Background(), c.brokerConfig(1))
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
		c.killBroker(1)
		require.NoError(t, c.brokers[1].disk.FlipBit("data/bad-0/00000000000000000000.log", 80, 1))
		c.startBroker(1)
		c.waitUnfenced(1)
		c.waitFor("a leader for the intact partition", func() bool { return c.leaderNode(good) != nil })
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
		require.NoError(t, c.stopBroker(1))
		for n := 1; n < 40; n++ {
			c.brokers[1].disk.FailNth(logtest.Read|logtest.Open, n, syscall.EIO)
			opened, err := Open(context.Background(), c.brokerConfig(1))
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
		require.NoError(t, c.stopBroker(1))
		c.quorum = newFakeQuorum()
		c.quorum.setLeader(1)
		c.startBroker(1)
		c.waitUnfenced(1)
		c.createTopic(partition.TopicConfig{Name: "before"})
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.NotEqual(t, old, id)
		resp := c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10))
		require.Equal(t, partition.OK, resp.Code)
		require.Zero(t, resp.First)
		c.killBroker(1)
		n, err := Open(context.Background(), c.brokerConfig(1))
		require.NoError(t, err)
		require.Equal(t, log.Offset(5), mustFindReplicaOnDisk(n, old).Log.End())
		require.Equal(t, log.Offset(1), mustFindReplicaOnDisk(n, id).Log.End())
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
		c.killBroker(1)
		require.NoError(t, disk.FlipBit(filepath.Join(dir, "00000000000000000000.log"), 2*int64(len(newBatch(3, 100)))-1, 0))
		c.startBroker(1)
		c.waitFor("the damage", func() bool { return c.node(1).describeReplicaDamage(id) != "" })
	})
}

// checkReadErrorsAtOpen opens a stopped broker repeatedly, failing each disk read in turn. Either
// Open fails, or only the affected replica is suspect.
func (c *testCluster) checkReadErrorsAtOpen(id partition.BrokerID, bad partition.ID) {
	c.t.Helper()
	disk, hit := c.brokers[id].disk, false
	for n := 1; n < 200; n++ {
		disk.FailNth(logtest.Read|logtest.Open, n, syscall.EIO)
		opened, err := Open(context.Background(), c.brokerConfig(id))
		disk.Revive()
		if err != nil {
			require.ErrorIs(c.t, err, syscall.EIO)
			continue
		}
		for _, other := range opened.dir.IDs() {
			f := mustFindReplicaOnDisk(opened, other)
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

// makeReplicaUnreadable stops a broker, and makes its replica of a partition fail to open at the
// next start. Only that replica has a segment that begins at offset 3.
func (c *testCluster) makeReplicaUnreadable(id partition.BrokerID, bad partition.ID) {
	c.t.Helper()
	require.True(c.t, c.node(id).replica(bad).rollSegment())
	require.NoError(c.t, c.stopBroker(id))
	c.checkReadErrorsAtOpen(id, bad)
	c.brokers[id].disk.Inject(logtest.Fault{Op: logtest.Open, Name: "00000000000000000003.log", Err: syscall.EIO})
}

// A read error keeps only the affected replica out of service. If the error was transient and there
// is no other replica, no records are lost.
func TestUnreadableReplicaDoesNotAffectOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, bad, good := newBrokerWithTwoTopics(t)
		c.makeReplicaUnreadable(1, bad)
		c.startBroker(1)
		c.waitUnfenced(1)
		c.waitFor("a leader for the intact partition", func() bool { return c.leaderNode(good) != nil })
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(good), newBatch(1, 10)).Code)
		require.Equal(t, partition.ReplicaDamaged, c.node(1).Produce(t.Context(), acksAllRequest(bad), newBatch(1, 10)).Code)
		end, ok := c.node(1).logEnd(bad)
		require.True(t, ok && end.Damaged)
		require.Contains(t, c.node(1).describeReplicaDamage(bad), syscall.EIO.Error())

		require.NoError(t, c.stopBroker(1))
		c.startBroker(1)
		c.waitFor("a leader for the formerly unreadable partition", func() bool { return c.leaderNode(bad) != nil })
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
		c.killBroker(1)
		disk := c.brokers[1].disk
		refused := 0
		for n := 1; n < 40; n++ {
			f, err := disk.Open("data/rides-0/00000000000000000000.log") // gives recovery a torn write to truncate
			require.NoError(t, err)
			_, err = f.WriteAt([]byte(strings.Repeat("torn", 30)), int64(len(newBatch(3, 10))))
			require.NoError(t, err)
			require.NoError(t, f.Close())
			disk.FailNth(logtest.Sync|logtest.SyncDir, n, syscall.EIO)
			opened, err := Open(context.Background(), c.brokerConfig(1))
			disk.Fail(errKilled)
			if err != nil {
				refused++
			} else {
				require.NotNil(t, mustFindReplicaOnDisk(opened, id).Log, "call %d", n)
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
		c.waitForISRSize(bad, 3)
		require.Equal(t, partition.OK, c.leaderNode(bad).Produce(t.Context(), acksAllRequest(bad), newBatch(3, 10)).Code)
		other := partition.BrokerID(2)
		if c.leaderNode(bad) == c.node(2) {
			other = 3
		}
		c.makeReplicaUnreadable(other, bad)
		c.startBroker(other)
		require.Equal(t, []partition.ID{bad}, c.node(other).dir.Suspects())
		c.waitFor("the replica to be rebuilt", func() bool {
			r := c.node(other).replica(bad)
			return r != nil && c.node(other).describeReplicaDamage(bad) == "" && !r.Behind.Load()
		})
		c.waitForISRSize(bad, 3)
		require.Equal(t, log.Offset(3), c.node(other).replica(bad).Log.End())
	})
}

// nonSegmentFiles returns all files in a broker's directory except the segments.
func (w *damageFixture) nonSegmentFiles(id partition.BrokerID) (names []string) {
	for _, dir := range []string{"data", replicaDir} {
		list, err := w.brokers[id].disk.ReadDir(dir)
		require.NoError(w.t, err)
		for _, name := range list {
			name = filepath.Join(dir, name)
			if name != replicaDir && !strings.HasSuffix(name, ".log") {
				names = append(names, name)
			}
		}
	}
	return names
}

func (w *damageFixture) fileSize(id partition.BrokerID, name string) int64 {
	f, err := w.brokers[id].disk.Open(name)
	require.NoError(w.t, err)
	size, err := f.Size()
	require.NoError(w.t, err)
	require.NoError(w.t, f.Close())
	return size
}

// requireReadsMatchLeader checks that reading each batch from a broker's replica gives the same
// bytes as from the leader's.
func (w *damageFixture) requireReadsMatchLeader(id partition.BrokerID) {
	leaderLog, ownLog := w.leaderNode(w.partitionID).replica(w.partitionID).Log, w.node(id).replica(w.partitionID).Log
	require.Equal(w.t, leaderLog.Start(), ownLog.Start())
	require.Equal(w.t, leaderLog.End(), ownLog.End())
	for at := leaderLog.Start(); at < leaderLog.End(); at += 3 {
		want, err := leaderLog.Read(at, leaderLog.End(), 1)
		require.NoError(w.t, err)
		got, err := ownLog.Read(at, ownLog.End(), 1)
		require.NoError(w.t, err)
		require.Equal(w.t, log.Batch(want).First(), at)
		require.Equal(w.t, want, got)
	}
}

// Bits are flipped at several positions in each non-segment file of a stopped broker. Either the
// broker fails to start and names the file, or it rejoins the ISR with the same records as the
// others.
func TestBitFlipInNonSegmentFileIsRejectedOrRepaired(t *testing.T) {
	sample.SkipInPlainRun(t)
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		refused, passed := map[string]bool{}, map[string]bool{}
		down := map[bool]func(partition.BrokerID){
			false: w.killBroker,
			true:  func(id partition.BrokerID) { require.NoError(t, w.stopBroker(id)) },
		}
		for _, clean := range []bool{true, false} {
			id := w.follower()
			down[clean](id)
			for _, name := range w.nonSegmentFiles(id) {
				positions := int64(5)
				if sample.Race {
					positions = 2
				}
				size := w.fileSize(id, name)
				for at := int64(0); at < size; at += max(size/positions, 1) {
					flipTwoBits := func() { // a start would correct one
						require.NoError(t, w.brokers[id].disk.FlipBit(name, at, uint(at)%8))
						require.NoError(t, w.brokers[id].disk.FlipBit(name, at, uint(at+1)%8))
					}
					flipTwoBits()
					n, err := Open(context.Background(), w.brokerConfig(id))
					if err != nil {
						require.ErrorContains(t, err, filepath.Base(name))
						refused[filepath.Base(name)] = true
						flipTwoBits()
						n, err = Open(context.Background(), w.brokerConfig(id))
						require.NoError(t, err)
					} else {
						passed[filepath.Base(name)] = true
					}
					w.runNode(id, n)
					w.waitUnfenced(id)
					w.produceBatches(1)
					w.waitForISRSize(w.partitionID, 3)
					w.waitFor("the replica to catch up", func() bool {
						r := n.replica(w.partitionID)
						return r != nil && r.Log.End() == log.Offset(w.ackedRecords) && !r.Behind.Load()
					})
					w.requireReadsMatchLeader(id)
					down[clean](id)
				}
			}
			w.startBroker(id)
			w.waitUnfenced(id)
			w.waitForISRSize(w.partitionID, 3)
		}
		require.Equal(t, map[string]bool{"broker": true, "lives": true}, refused, "only the identity files cannot be recovered")
		require.Subset(t, passed, map[string]bool{"clean": true, "copies": true, "whole": true, "partition": true, "flushed": true})
	})
}

// A replacement directory marks its replica list as complete only once all previously assigned
// partitions are listed. Until then, a newly created replica may be replacing a lost one, and must
// not be trusted to have the acknowledged records.
func TestWipedBrokerIsNotElectedAfterCrashBeforeCreatingReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 1, Partitions: 3})
		for c.leaderNode(id).self == 1 { // broker 1 runs the controller
			id.Partition++
			c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
		}
		n := c.leaderNode(id)
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		c.waitFor("the replica list to be complete", func() bool { return dataDirContains(t, c.brokers[n.self].disk, "whole") })
		c.killBroker(n.self)
		time.Sleep(time.Second)
		disk := logtest.NewDisk(log.NewMemFS())
		c.brokers[n.self].disk = disk
		disk.Inject(logtest.Fault{Op: logtest.Mkdir, Name: "rides-*", Every: 1, Err: syscall.ENOSPC})
		c.startBroker(n.self)
		c.waitUnfenced(n.self)
		time.Sleep(10 * time.Second)
		require.False(t, dataDirContains(t, disk, "whole"), "the broker has no replica yet")
		disk.Fail(errors.New("killed"))
		c.killBroker(n.self)
		disk.Revive()
		c.startBroker(n.self)
		c.waitUnfenced(n.self)
		time.Sleep(10 * time.Second)
		st, _ := c.node(1).State(id)
		require.Equal(t, partition.NoBroker, st.Leader)
		require.Equal(t, []partition.BrokerID{n.self}, st.LastKnownELR)
		require.True(t, dataDirContains(t, disk, "whole"))
	})
}

func TestBrokerStaysFencedUntilItsNewDirectoryIsMarkedComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		c.killBroker(2)
		time.Sleep(time.Second)
		disk := logtest.NewDisk(log.NewMemFS())
		c.brokers[2].disk = disk
		release := disk.Hold(logtest.Sync, "whole*")
		c.startBroker(2)
		time.Sleep(2 * time.Second)
		b, _ := c.node(1).Broker(2)
		require.Equal(t, c.node(2).Epoch(), b.Epoch, "it has registered")
		require.True(t, b.Fenced)
		release()
		c.waitUnfenced(2)
	})
}

func dataDirContains(t *testing.T, fsys log.FS, name string) bool {
	t.Helper()
	names, err := fsys.ReadDir("data")
	require.NoError(t, err)
	return slices.Contains(names, name)
}

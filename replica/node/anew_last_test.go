package node

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// A consumer that hits damage never receives corrupt bytes. The leader resigns, and the consumer
// continues at the new leader.
func TestReadOfDamagedSegmentMovesLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		old := w.leader(w.id).self
		w.kill(old) // the restart empties its cache
		w.quorum.setLeader(old%3 + 1)
		w.corruptSegment(old, 1)
		w.start(old)
		begun := time.Now()
		w.waitISR(w.id, 3)
		resp := w.node(w.quorum.leader).HandleChange(t.Context(), partition.TransferRequest{ID: w.id, To: old})
		require.Equal(t, partition.OK, resp.Code)
		w.waitFor("the transfer", func() bool { n := w.leader(w.id); return n != nil && n.self == old })

		var from log.Offset
		var refused partition.Code
		w.waitFor("all records", func() bool {
			n := w.leader(w.id)
			if n == nil {
				return false
			}
			resp, data := n.HandleRead(t.Context(), partition.ReadRequest{MaxBytes: 2000, MinBytes: 1, Partitions: []partition.ReadPartition{
				{ID: w.id, Epoch: log.NoEpoch, From: from, MaxBytes: 2000}}})
			if code := resp.Partitions[0].Code; code != partition.OK {
				require.True(t, code.Retriable(), code)
				refused = code
				return false
			}
			if len(data[0]) > 0 {
				for rest := data[0]; len(rest) > 0; {
					var b log.Batch
					var err error
					b, rest, err = log.SplitBatch(rest)
					require.NoError(t, err)
					require.NoError(t, b.Check())
					require.LessOrEqual(t, b.First(), from)
					from = b.Next()
				}
			}
			return int(from) == w.ackedRecords
		})
		require.NotZero(t, refused)
		require.Less(t, time.Since(begun), scrubDelay, "the read found the damage before the scrubber")
		require.NotEqual(t, old, w.leader(w.id).self)
		w.requireReplicasEqual()
	})
}

// A damaged replica that holds the only copy of some records is never discarded. It stays in
// service and reports the damage until another replica has caught up and takes over.
func TestLastInSyncReplicaIsNotDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 1)
		one := w.leader(w.id).self
		w.quorum.setLeader(one)
		others := make([]partition.BrokerID, 0, 2)
		for id := range partition.BrokerID(3) {
			if id+1 != one {
				others = append(others, id+1)
				w.kill(id + 1)
			}
		}
		w.waitISR(w.id, 1)
		w.produceBatches(5)
		before := len(w.filesWithSuffix(one, ".log"))
		w.corruptSegment(one, 2)
		time.Sleep(2 * scrubDelay)
		n := w.node(one)
		require.NotNil(t, n.replica(w.id).Health.Damage())
		require.Equal(t, one, w.leader(w.id).self)
		require.Len(t, w.filesWithSuffix(one, ".log"), before)
		require.Empty(t, w.filesWithSuffix(one, ".aside"))
		require.Contains(t, n.HandleInfo(t.Context(), partition.InfoRequest{ID: w.id}).Damage, filepath.Base(w.segmentPath(one, 2)))
		w.produceBatches(5) // it still accepts new records

		require.NoError(t, w.stop(one)) // the damage is remembered across a restart
		w.start(one)
		w.waitUnfenced(one)
		w.waitFor("the same leader", func() bool { return w.leader(w.id) != nil })
		require.NotEmpty(t, n.damageOf(w.id))
		require.NotEmpty(t, w.node(one).damageOf(w.id))

		w.start(others[0]) // it lacks only the latest records, which are intact
		w.waitFor("another leader", func() bool { n := w.leader(w.id); return n != nil && n.self == others[0] })
		w.start(others[1])
		w.requireReplicasEqual()
	})
}

// If the last complete replica cannot be opened, the partition stays offline until an operator
// elects a leader.
func TestPartitionStaysOfflineIfLastReplicaCannotOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 1)
		one := w.leader(w.id).self
		other := one%3 + 1
		w.quorum.setLeader(other)
		w.kill(6 - one - other)
		w.dropFetchesBetween(other, one)
		w.produceBatches(5) // other misses these records
		w.waitISR(w.id, 1)
		w.kill(one)
		w.stopDroppingFetches()
		w.corruptSegment(one, len(w.filesWithSuffix(one, ".log"))-2)
		for _, at := range []int64{20, 532} {
			require.NoError(t, w.brokers[one].disk.FlipBit(filepath.Join(replicaDir, "flushed"), at, 1))
		}
		before := len(w.filesWithSuffix(one, ".log"))
		w.start(one)
		w.waitUnfenced(one)
		time.Sleep(5 * time.Second)
		require.True(t, w.leader(w.id) == nil)
		require.Len(t, w.filesWithSuffix(one, ".log"), before)
		require.Empty(t, w.filesWithSuffix(one, ".aside"))
		st, _ := w.node(other).State(w.id)
		require.Equal(t, []partition.BrokerID{one}, st.LastKnownELR)
		require.Contains(t, w.node(one).HandleInfo(t.Context(), partition.InfoRequest{ID: w.id}).Damage, "flushed")

		resp := w.node(other).HandleChange(t.Context(), partition.ElectRequest{ID: w.id})
		require.Equal(t, partition.OK, resp.Code, resp.Text)
		w.waitFor("the elected leader", func() bool { n := w.leader(w.id); return n != nil && n.self == other })
		w.waitISR(w.id, 2)
		require.Empty(t, w.node(one).damageOf(w.id))
	})
}

// dropFetchesBetween drops all fetches between two brokers.
func (w *damageFixture) dropFetchesBetween(a, b partition.BrokerID) {
	w.net.Lose(func(from, to transport.Addr, f transport.Frame) bool {
		between := string(from) == brokerAddr(a) && string(to) == brokerAddr(b) || string(from) == brokerAddr(b) && string(to) == brokerAddr(a)
		return between && f.Kind == transport.Kind(KindFetch)
	})
}

func (w *damageFixture) stopDroppingFetches() { w.net.Lose(nil) }

// According to the metadata, a replica whose directory has disappeared is still complete. It must
// not be elected, so the partition waits for the other replicas.
func TestReplicaWithMissingDirectoryIsNotElected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		for id := range partition.BrokerID(3) {
			w.kill(id + 1)
		}
		require.NoError(t, emptyDir(w.brokers[1].disk, replicaDir, ""))
		require.NoError(t, w.brokers[1].disk.Remove(replicaDir))
		w.start(1) // it runs the controller, and is the first replica
		w.waitUnfenced(1)
		time.Sleep(5 * time.Second)
		require.True(t, w.leader(w.id) == nil)
		if r := w.node(1).replica(w.id); r == nil || !r.Behind.Load() {
			// Without a leader the replica could not be rebuilt, so it is marked as damaged.
			require.Contains(t, w.node(1).damageOf(w.id), "rides-0 is gone")
		}
		w.start(2)
		w.start(3)
		w.requireReplicasEqual()
	})
}

// A replica in the ISR is not touched until its removal from the ISR is committed. Until then the
// leader may fail, and the replica must be able to take over.
func TestReplicaIsNotDiscardedBeforeLeavingISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &damageFixture{testCluster: newCluster(t, 3)}
		w.id = w.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1, SegmentBytes: 4 << 10})
		w.waitISR(w.id, 2)
		w.produceBatches(40)
		st, _ := w.node(1).State(w.id)
		leader, follower := st.Leader, st.ISR[0]
		if follower == leader {
			follower = st.ISR[1]
		}
		w.quorum.setLeader(6 - leader - follower) // this broker has no replica
		w.net.Lose(func(_, _ transport.Addr, f transport.Frame) bool { return f.Kind == transport.Kind(KindDiscard) })
		w.corruptSegment(follower, 2)
		time.Sleep(2 * scrubDelay)
		require.NotNil(t, w.node(follower).replica(w.id).Health.Damage())
		require.NotEmpty(t, w.filesWithSuffix(follower, "damage"))
		require.Empty(t, w.filesWithSuffix(follower, ".aside"))

		w.net.Detach(transport.Addr(brokerAddr(leader)))
		require.NoError(t, w.brokers[leader].disk.PowerFail(nil))
		w.kill(leader)
		w.waitFor("the follower to lead", func() bool { n := w.leader(w.id); return n != nil && n.self == follower })
		require.Equal(t, w.ackedRecords, int(w.node(follower).replica(w.id).HighWatermark()))
		w.produceBatches(5)
		w.net.Lose(nil)
		w.start(leader)
		w.waitFor("the old leader to lead again", func() bool { n := w.leader(w.id); return n != nil && n.self == leader })
		w.waitISR(w.id, 2)
		time.Sleep(2 * scrubDelay)
		w.waitISR(w.id, 2)
		for _, id := range st.ISR {
			require.Equal(t, w.ackedRecords, int(w.node(id).replica(w.id).Log.End()))
			report, err := log.Verify(w.brokers[id].disk, replicaDir)
			require.NoError(t, err)
			require.Empty(t, report.Damage, "broker %d", id)
		}
	})
}

// An unclean election may choose a replica that is being rebuilt, and that has been told of removed
// tombstones beyond its log end. New tombstones that it writes at those offsets must not count as
// removed.
func TestNewLeaderCapsRemovedTombstonesAtLogEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		leader := w.leader(w.id).self
		w.quorum.setLeader(w.follower())
		end := w.leader(w.id).replica(w.id).Log.End()
		for id := range partition.BrokerID(3) {
			if r := w.node(id + 1).replica(w.id); id+1 != leader {
				w.waitFor("all records", func() bool { return r.Log.End() == end })
				require.NoError(t, r.Log.NoteRemoved(end+100))
			}
		}
		w.kill(leader)
		w.waitFor("another leader", func() bool { return w.leader(w.id) != nil && w.leader(w.id).self != leader })
		require.Equal(t, end, w.leader(w.id).replica(w.id).Log.RemovedBelow())
	})
}

// A follower that has stopped fetching, because it must discard its log, may leave the ISR before
// it notifies the controller. It then resumes fetching, and rejoins without a new leader epoch.
func TestHaltedFollowerRejoinsInSameEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		leader, id := w.leader(w.id).self, w.follower()
		w.quorum.setLeader(leader)
		w.dropFetchesBetween(id, leader)
		w.produceBatches(1)
		w.waitISR(w.id, 2)
		w.waitFor("the follower to see the shrunken ISR", func() bool {
			st, _ := w.node(id).State(w.id)
			return len(st.ISR) == 2
		})
		r := w.node(id).replica(w.id)
		r.Stuck.Store(true)
		before, _ := w.node(leader).State(w.id)
		w.node(id).markAllDirty()
		w.waitFor("the follower to resume fetching", func() bool { return !r.Stuck.Load() })
		w.stopDroppingFetches()
		w.waitISR(w.id, 3)
		time.Sleep(5 * time.Second)
		after, _ := w.node(leader).State(w.id)
		require.Equal(t, before.Epoch, after.Epoch)
		require.Len(t, after.ISR, 3)
	})
}

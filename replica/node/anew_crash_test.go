package node

import (
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// The broker crashes at each disk call while a replica is rebuilt, with and without losing its
// unsynced data. After a restart the rebuild must complete.
func TestRebuildResumesAfterCrash(t *testing.T) {
	last := 0
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		id := w.follower()
		before := w.brokers[id].disk.Mutations()
		w.corruptSegment(id, 2)
		time.Sleep(2 * scrubDelay)
		w.requireReplicasEqual()
		last = w.brokers[id].disk.Mutations() - before
	})
	require.Greater(t, last, 50)
	for n := 1; n <= last; n += 20 / sample.Of(20) {
		for _, powerFailure := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) { rebuildAndCrash(t, n, powerFailure) })
			require.False(t, t.Failed(), "power cut %t, at call %d of %d", powerFailure, n, last)
		}
	}
}

func rebuildAndCrash(t *testing.T, n int, powerFailure bool) {
	w := newDamageFixture(t, 2)
	id := w.follower()
	disk := w.brokers[id].disk
	w.corruptSegment(id, 2)
	before := disk.Mutations()
	disk.Crash(n)
	for range 300 {
		time.Sleep(100 * time.Millisecond)
		if w.node(id).ctx.Err() != nil {
			break
		}
	}
	// The broker may still be running if it can tolerate the failed call.
	if disk.Mutations()-before < n {
		disk.Revive() // this run needed fewer calls
		w.requireReplicasEqual()
		return
	}
	if powerFailure {
		w.net.Detach(transport.Addr(brokerAddr(id)))
		require.NoError(t, disk.PowerFail(rand.New(rand.NewSource(int64(n)))))
	}
	w.kill(id)
	w.produceBatches(2)
	w.start(id)
	time.Sleep(2 * scrubDelay)
	w.requireReplicasEqual()
}

// An outdated replica is discarded completely, wherever its broker crashes in the process.
func TestOutdatedReplicaIsDiscardedDespiteCrash(t *testing.T) {
	for n, crashed := 1, true; crashed && n <= 60; n++ {
		for _, powerFailure := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) { crashed = discardOutdatedAndCrash(t, n, powerFailure) })
			require.False(t, t.Failed(), "power cut %t, at call %d", powerFailure, n)
		}
	}
}

// discardOutdatedAndCrash makes the topic compacted and simulates a lossy election, which outdates
// the followers. One follower crashes at its n-th disk call. It reports whether the crash occurred.
func discardOutdatedAndCrash(t *testing.T, n int, powerFailure bool) bool {
	w := newDamageFixture(t, 2)
	id := w.follower()
	disk := w.brokers[id].disk
	require.NoError(t, w.node(id).replica(w.id).Log.NoteRemoved(1<<20)) // identifies the old replica
	topic, _ := w.node(id).TopicByID(w.id.Topic)
	compact, lossy := topic.Config, *topic.Partitions[0]
	compact.Compact = true
	lossy.Epoch++
	lossy.PartitionEpoch++
	lossy.LossyEpoch, lossy.ISR = lossy.Epoch, []partition.BrokerID{lossy.Leader}
	begun := disk.Mutations()
	disk.Crash(n)
	w.quorum.propose(partition.EncodeRecords([]partition.Record{
		partition.ChangeTopic{Topic: w.id.Topic, Expect: topic.Config, Config: compact},
		partition.ChangePartition{ID: w.id, State: lossy},
	}))
	time.Sleep(10 * time.Second)
	crashed := disk.Mutations()-begun >= n
	if crashed {
		if powerFailure {
			w.net.Detach(transport.Addr(brokerAddr(id)))
			require.NoError(t, disk.PowerFail(rand.New(rand.NewSource(int64(n)))))
		}
		w.kill(id)
		w.start(id)
	}
	w.waitISR(w.id, 3)
	require.Less(t, w.node(id).replica(w.id).Log.RemovedBelow(), log.Offset(1))
	return crashed
}

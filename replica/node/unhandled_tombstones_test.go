package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// withHeldTombstones replaces the fixture's partition by a compacted one with three tombstones, which have expired.
func withHeldTombstones(t *testing.T, test func(*holdFixture, *Replica)) {
	withHolds(t, 1, func(f *holdFixture) {
		id := f.cluster.createTopic(partition.TopicConfig{Name: "users", Partitions: 1, Replicas: 1, MinISR: 1, CompactAndDelete: true})
		f.cluster.waitForISRSize(id, 1)
		f.mu.Lock()
		f.ids = []partition.ID{id}
		f.mu.Unlock()
		var b log.Builder
		for _, key := range []string{"ann", "bob", "cyd"} {
			b.Append(time.Now().UnixMilli(), []byte(key), nil, nil)
		}
		require.Equal(f.t, partition.OK, f.node.Produce(f.t.Context(), acksAllRequest(id), b.Build()).Code)
		f.pollsDuring(3 * 24 * time.Hour)
		test(f, f.node.replica(id))
	})
}

func TestHeldTombstonesCostAnIdleBrokerOnePollPerHour(t *testing.T) {
	withHeldTombstones(t, func(f *holdFixture, r *Replica) {
		require.InDelta(f.t, 10, f.pollsDuring(10*time.Hour), 1)
		require.Equal(f.t, "mail", r.largestHold(hold{}).group)

		f.standAt(3, nil)
		f.pollsDuring(time.Hour + time.Minute)
		require.Nil(f.t, r.heldTombstones.Load())
		require.Zero(f.t, f.pollsDuring(24*time.Hour))
	})
}

func TestCountHeldCountsEachHeldTombstoneOnce(t *testing.T) {
	withHeldTombstones(t, func(f *holdFixture, _ *Replica) {
		const month = 30 * 24 * time.Hour
		f.mu.Lock()
		f.offset = 1
		f.mu.Unlock()
		require.EqualValues(f.t, 2, f.countHeld(partition.Limits{TombstoneRetention: month}).Records)
		require.EqualValues(f.t, 2, f.countHeld(partition.Limits{TombstoneRetention: month, Retention: time.Hour}).Records)
	})
}

func TestLargestHoldHasTombstonesOnlyWhileTheyAreHeldForAGroup(t *testing.T) {
	withHeldTombstones(t, func(f *holdFixture, r *Replica) {
		onTombstones := r.largestHold(hold{})
		onRecords := hold{group: "audit", bytes: onTombstones.bytes}
		require.Equal(f.t, onRecords, r.largestHold(onRecords))
		onRecords.bytes--
		require.Equal(f.t, onTombstones, r.largestHold(onRecords))

		keptForever := tombstoneHold{replica: r}
		keptForever.finish(log.Compaction{HeldBytes: 1})
		require.Nil(f.t, r.heldTombstones.Load())
	})
	withHolds(t, 1, func(f *holdFixture) {
		noLongerCompacted := f.node.replica(f.ids[0])
		noLongerCompacted.heldTombstones.Store(&hold{group: "mail", bytes: 1})
		require.Zero(f.t, noLongerCompacted.largestHold(hold{}))
	})
}

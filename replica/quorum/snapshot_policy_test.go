package quorum

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A simReconciler makes a simBroker a reconcilingApplier.
type simReconciler struct {
	*simBroker
	tracking    bool
	ownRestores int
}

func (r *simReconciler) TracksDeletions() bool { return r.tracking }

func (r *simReconciler) RestoreOwn(index log.Offset, state []byte) error {
	r.ownRestores++
	return r.Restore(index, state)
}

func TestEarlySnapshotWaitsUntilDeletionsAreTrackedAndIsRestoredAsOwn(t *testing.T) {
	r := newEngineSim(t, 1, 3)
	for _, h := range r.brokers {
		h.reconciler = &simReconciler{simBroker: h}
	}
	r.startAll()
	leader := r.awaitLeader(time.Minute)
	r.awaitConvergence(time.Minute)
	absent := r.brokers[leader.cfg.Self%3]
	absent.crash(false)
	r.proposeUntilCommitted(strings.Repeat("x", minEarlySnapshotBytes))
	require.Zero(t, leader.engine.storage.snap.index)

	leader.reconciler.tracking = true
	r.proposeUntilCommitted("y")
	require.Len(t, leader.engine.storage.entries, 1)

	r.advanceTime(time.Second) // no entry is in flight any more
	absent.start()
	r.runUntil(time.Minute, func() bool { return absent.snapshotRestoreCount > 0 })
	for _, h := range []*simBroker{leader, absent} {
		h.crash(true)
		h.start()
		require.Equal(t, 1, h.snapshotRestoreCount)
		require.Equal(t, h == leader, h.reconciler.ownRestores > 0)
	}
}

func TestEntriesToKeepDependsOnWhoMayNeedThem(t *testing.T) {
	e := &Engine{cfg: Config{}.withDefaults(), storage: new(storage), reconciler: new(simReconciler)}
	for i := range uint64(300) {
		e.storage.entries = append(e.storage.entries, newEntry(i+1, 1, strings.Repeat("x", 1000))) // an entrySize of 1 KiB
	}
	require.Equal(t, e.cfg.KeepEntries, e.entriesToKeep(), "only the entries show which topics were deleted")
	e.reconciler, e.registeredBrokers = &simReconciler{tracking: true}, []partition.Broker{{ID: 1}}
	require.Zero(t, e.entriesToKeep())
	e.registeredBrokers = []partition.Broker{{ID: 1}, {ID: 2, Fenced: true}, {ID: 3}}
	require.Equal(t, 16, e.entriesToKeep())
	e.status.Damage = "checksum"
	require.Equal(t, 300, e.entriesToKeep())
}

package quorum

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func (h *simBroker) TracksDeletions() bool { return h.tracksDeletions }

func (h *simBroker) RestoreOwn(index log.Offset, state []byte) error {
	h.ownRestores++
	return h.Restore(index, state)
}

func TestEarlySnapshotWaitsUntilDeletionsAreTrackedAndIsRestoredAsOwn(t *testing.T) {
	r := newEngineSim(t, 1, 3)
	r.startAll()
	leader := r.awaitLeader(time.Minute)
	r.awaitConvergence(time.Minute)
	absent := r.brokers[leader.cfg.Self%3]
	absent.crash(false)
	r.proposeUntilCommitted(strings.Repeat("x", minEarlySnapshotBytes))
	require.Zero(t, leader.engine.storage.snap.index)

	leader.tracksDeletions = true
	r.proposeUntilCommitted("y")
	require.Len(t, leader.engine.storage.entries, 1)

	r.advanceTime(time.Second) // no entry is in flight any more
	absent.start()
	r.runUntil(time.Minute, func() bool { return absent.snapshotRestoreCount > 0 })
	for _, h := range []*simBroker{leader, absent} {
		h.crash(true)
		h.start()
		require.Equal(t, 1, h.snapshotRestoreCount)
		require.Equal(t, h == leader, h.ownRestores > 0)
	}
}

func TestEntriesToKeepDependsOnWhoMayNeedThem(t *testing.T) {
	e := &Engine{cfg: Config{}.withDefaults(), storage: new(storage), host: new(simBroker)}
	for i := range uint64(300) {
		e.storage.entries = append(e.storage.entries, newEntry(i+1, 1, strings.Repeat("x", 1000))) // an entrySize of 1 KiB
	}
	require.Equal(t, e.cfg.KeepEntries, e.entriesToKeep(), "only the entries show which topics were deleted")
	e.host = &simBroker{tracksDeletions: true}
	e.registeredBrokers = []partition.Broker{{ID: 1}}
	require.Zero(t, e.entriesToKeep())
	e.registeredBrokers = []partition.Broker{{ID: 1}, {ID: 2, Fenced: true}, {ID: 3}}
	require.Equal(t, 16, e.entriesToKeep())
	e.status.Damage = "checksum"
	require.Equal(t, 300, e.entriesToKeep())
}

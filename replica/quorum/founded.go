package quorum

import (
	"bytes"
	"path/filepath"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
)

// A new cluster starts at the newest metadata level, whereas an upgraded one leaves time for a rollback.
// Their metadata looks the same if a crash interrupts the first start. So before an initial voter
// persists its cluster, it writes the file "founded" with [log.WriteFile]:
//
//	founded   version 1: the cluster ID of 16 bytes, and the highest metadata level that the voter
//	          supported, int32
//
// Earlier releases ignore it. A file that is missing or damaged only delays the level.
const (
	foundedFileName = "founded"
	foundedMagic    = 0x53514644 // "SQFD"
	foundedVersion  = 1
)

// IsFounder reports whether this broker is one of the cluster's initial voters, and has supported
// [partition.NewestLevel] since the cluster was formed. It may be called from any goroutine.
func (e *Engine) IsFounder() bool { return e.founder.Load() }

// IsFounder is [Engine.IsFounder].
func (q *Quorum) IsFounder() bool { return q.runner.engine.IsFounder() }

func encodeFounded(cluster partition.UUID) []byte {
	var w wire.Writer
	w.ID(cluster)
	w.Int32(partition.NewestLevel)
	return w.Bytes()
}

// isFounder reports whether the file says that this release, or one of the same level, has founded the
// stored cluster.
func (s *storage) isFounder() bool {
	payload, err := log.ReadFile(s.fs, filepath.Join(s.dir, foundedFileName), foundedMagic, foundedVersion)
	return err == nil && bytes.Equal(payload, encodeFounded(s.state.Cluster))
}

// tryPersistMembership persists that this broker is a member of a cluster, like tryPersistState.
func (e *Engine) tryPersistMembership(initial initialCluster) bool {
	state := durableState{initialCluster: initial, Self: e.cfg.Self, Directory: e.cfg.Directory}
	state.AddedAfterBootstrap = !initial.contains(e.self)
	founder := !state.AddedAfterBootstrap && len(initial.Predecessors) == 0
	if founder {
		name := filepath.Join(e.cfg.Dir, foundedFileName)
		if !e.handlePersistResult(log.WriteFile(e.cfg.FS, name, foundedMagic, foundedVersion, encodeFounded(initial.Cluster))) {
			return false
		}
	}
	if !e.tryPersistState(state) {
		return false
	}
	e.founder.Store(founder)
	return true
}

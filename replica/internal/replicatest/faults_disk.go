package replicatest

import (
	"errors"
	oldrand "math/rand"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition"
)

// wipeDisk kills a broker and replaces its disk with an empty one, provided that the cluster can
// tolerate the loss. It reports whether it did so. Without powerLoss the machine stays up, so other
// brokers notice immediately that the process is gone.
func (w *World) wipeDisk(b *simBroker, powerLoss bool) bool {
	if !w.canLoseDisk(b) || !w.canLoseVote(b) {
		return false
	}
	b.kill(powerLoss, nil)
	b.installEmptyDisk()
	b.isVoter = false
	return true
}

// canLoseDisk reports whether canLoseReplica holds for every replica of a broker.
func (w *World) canLoseDisk(b *simBroker) bool {
	for i, id := range w.checker.livePartitionIDs {
		if !w.canLoseReplica(b, id, w.checker.livePartitions[i]) {
			return false
		}
	}
	return true
}

// canLoseReplica reports whether another electable replica holds all committed records of a
// partition. If so, the protocol must survive the loss of b's replica without losing records.
func (w *World) canLoseReplica(b *simBroker, id partition.ID, p *partitionModel) bool {
	st, ok := w.checker.metadata.Partition(id)
	if !ok || p.highWatermark == 0 || b.replicaModels[id] == nil {
		return true
	}
	if w.checker.metadata.MinISR(id) < 2 || w.checker.topicsWithMinISRLowered[id.Topic] {
		return false // with MinISR 1, this replica may soon be the only complete one
	}
	for _, other := range slices.Concat(st.ISR, st.ELR) {
		o := w.broker(other)
		m := o.replicaModels[id]
		if o != b && m != nil && !w.diskRollback.hasStaleReplica(o, p) && !m.hasUnreportedDataLoss && !m.isDamaged() && (p.syncsBeforeAck || o.p != nil) && w.checker.describeMissingRecords(o, id, p) == "" {
			return true
		}
	}
	return false
}

// canCorruptDisk reports whether a broker's files may be corrupted. Only one broker at a time may
// be affected, and the others must hold all committed records so that its replicas can be rebuilt.
func (w *World) canCorruptDisk(b *simBroker) bool {
	for _, o := range w.brokers {
		// A replica that has lost data blocks further corruption until the controller knows of the
		// loss.
		if o != b && (o.diskCorruptOrRolledBack || o.anyReplica(func(m *replicaModel) bool { return m.isDamaged() || m.hasUnreportedDataLoss })) {
			return false
		}
	}
	for _, id := range w.checker.livePartitionIDs {
		if b.replicaModels[id] != nil && w.checker.metadata.MinISR(id) < 2 {
			return false // this replica may become the only complete one before the damage is detected
		}
	}
	return w.canLoseDisk(b) && w.canLoseVote(b) && len(w.checker.livePartitionIDs) > 0
}

// flipReplicaBit flips one bit in a random replica of a broker, usually in a segment and otherwise
// in one of the log's auxiliary files.
func (w *World) flipReplicaBit(b *simBroker, f Fault) {
	if !w.canCorruptDisk(b) {
		return
	}
	rng := oldrand.New(oldrand.NewSource(f.seed))
	m := b.replicaModels[w.checker.livePartitionIDs[rng.Intn(len(w.checker.livePartitionIDs))]]
	if m == nil || len(m.batches) == 0 {
		return
	}
	names, err := b.disk.ReadDir(m.dir)
	if err != nil {
		return
	}
	segment := rng.Intn(3) > 0
	names = slices.DeleteFunc(names, func(n string) bool { return segment != isSegment(n) })
	if len(names) == 0 {
		return
	}
	file, within := names[rng.Intn(len(names))], 1024
	if !segment {
		within = 1 << (4 + rng.Intn(7)) // auxiliary files are short
	}
	if b.disk.FlipBit(filepath.Join(m.dir, file), int64(rng.Intn(within)), uint(rng.Intn(8))) == nil {
		w.logDiagnostic("a bit of %s of broker %d is another", filepath.Join(m.dir, file), b.id)
		m.segmentCorrupt, m.auxFileCorrupt = m.segmentCorrupt || segment, m.auxFileCorrupt || !segment
		m.auxFileWasCorrupt = m.auxFileWasCorrupt || !segment
	}
}

// isSegment reports whether a file in a log directory holds records. That includes the swap file of
// a compaction, which replaces segments no later than the next time the log is opened.
func isSegment(name string) bool {
	return strings.HasSuffix(name, ".log") || strings.HasSuffix(name, ".swap")
}

// loseRandomReplica kills a broker's process and deletes the directory of one of its replicas.
func (w *World) loseRandomReplica(b *simBroker, f Fault) {
	n := len(w.checker.livePartitionIDs)
	if n == 0 || b.p == nil {
		return
	}
	id := w.checker.livePartitionIDs[f.newRand().IntN(n)]
	if m := b.replicaModels[id]; w.canDeleteReplicaDir(b, id) {
		b.kill(false, nil)
		b.deleteReplicaDir(id, m)
	}
}

// canDeleteReplicaDir reports whether a replica's directory may be deleted. The replica must hold
// records, another broker must have all committed records, and no other replica of the partition
// may be damaged or lost.
func (w *World) canDeleteReplicaDir(b *simBroker, id partition.ID) bool {
	m := b.replicaModels[id]
	if m == nil || len(m.batches) == 0 || m.removing || w.checker.metadata.MinISR(id) < 2 {
		return false // with MinISR 1, this replica may soon be the only complete one
	}
	for _, o := range w.brokers {
		if other := o.replicaModels[id]; o != b && (o.diskCorruptOrRolledBack || other != nil && (other.isDamaged() || other.hasUnreportedDataLoss)) {
			return false
		}
	}
	return w.canLoseReplica(b, id, w.checker.partitions[id])
}

// deleteReplicaDir deletes a replica's directory from a broker that is down.
func (b *simBroker) deleteReplicaDir(id partition.ID, m *replicaModel) {
	if b.replicaModels[id] != m {
		return // the whole disk has been replaced
	}
	names, err := b.disk.ReadDir(m.dir)
	if err != nil {
		return // the directory is already gone
	}
	for _, name := range names {
		err = errors.Join(err, b.disk.Remove(filepath.Join(m.dir, name)))
	}
	if err := errors.Join(err, b.disk.Remove(m.dir), b.disk.SyncDir(filepath.Dir(m.dir))); err != nil {
		b.w.reportViolation("disk", "broker %d: %s cannot be removed: %v", b.id, m.dir, err)
	}
	m.segmentCorrupt = true
}

// isMemoryOnly reports whether the broker keeps all its data in memory.
func (b *simBroker) isMemoryOnly() bool {
	return b.w.config.memoryOnlyNonVoters && !slices.Contains(b.w.config.voters, b.id)
}

// planDataLossOnKill decides which data the broker loses when its process is killed, and returns a
// function that destroys that data. A memory-only broker loses its whole disk, and with
// loseReplicasOnKill a broker may lose individual replicas. Data is lost only if other brokers also
// have it.
func (b *simBroker) planDataLossOnKill() func() {
	w := b.w
	switch {
	case w.faultsEnded:
	case b.isMemoryOnly():
		if w.canLoseDisk(b) {
			return b.installEmptyDisk
		}
	case w.config.loseReplicasOnKill && w.diskRand.IntN(2) == 0:
		var lost []partition.ID
		for _, id := range w.checker.livePartitionIDs {
			if w.canDeleteReplicaDir(b, id) {
				lost = append(lost, id)
			}
		}
		return func() {
			for _, id := range lost {
				b.deleteReplicaDir(id, b.replicaModels[id])
			}
		}
	}
	return func() {}
}

// flipQuorumBit flips one bit in a voter's quorum files, provided that the cluster can do without
// that voter. A voter that finds corruption in synced state must never vote again. Its disk is
// eventually replaced, and the broker rejoins as a new voter.
func (w *World) flipQuorumBit(b *simBroker, f Fault) {
	for _, o := range w.brokers {
		if o.diskCorruptOrRolledBack || o.anyReplica((*replicaModel).isDamaged) {
			return
		}
	}
	if !w.canLoseVote(b) || !b.isVoter || !w.canLoseDisk(b) {
		return
	}
	rng := oldrand.New(oldrand.NewSource(f.seed))
	var files []string
	for _, dir := range []string{quorumDir, filepath.Join(quorumDir, "quorum-log")} {
		names, err := b.disk.ReadDir(dir)
		if err != nil {
			continue
		}
		for _, name := range names {
			if path := filepath.Join(dir, name); filepath.Base(path) != "quorum-log" {
				files = append(files, path)
			}
		}
	}
	if len(files) == 0 {
		return
	}
	file := files[rng.Intn(len(files))]
	if b.disk.FlipBit(file, int64(rng.Intn(1<<uint(4+rng.Intn(8)))), uint(rng.Intn(8))) == nil {
		b.diskCorruptOrRolledBack = true
		w.logDiagnostic("a bit of %s of broker %d is another", file, b.id)
	}
}

// replaceRejectedDisk gives a broker that refuses to start from its disk an empty one, if the
// cluster can tolerate the loss.
func (w *World) replaceRejectedDisk(b *simBroker) {
	if b.diskCorruptOrRolledBack && w.canLoseDisk(b) {
		b.installEmptyDisk()
		b.isVoter = false
		w.trace("replaced", b.id, 0, 0)
	}
}

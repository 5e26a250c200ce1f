package replicatest

import (
	oldrand "math/rand"
	"path/filepath"
)

// flipQuorumBit flips one bit in a voter's quorum files, provided that the cluster can do without
// that voter. A voter that finds corruption in synced state must never vote again. Its disk is
// eventually replaced, and the broker rejoins as a non-voter.
func (w *World) flipQuorumBit(b *broker, f Fault) {
	for _, o := range w.brokers {
		if o.diskTainted || o.anyReplica((*replicaModel).isDamaged) {
			return
		}
	}
	if !b.voter || !w.canLoseDisk(b) || !w.canLoseVoter() {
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
		b.diskTainted = true
		w.narrate("a bit of %s of broker %d is another", file, b.id)
	}
}

// canLoseVoter reports whether a majority of the voters would remain intact after the loss of one
// more.
func (w *World) canLoseVoter() bool {
	left := 0
	for _, id := range w.config.voters {
		b := w.broker(id)
		left += boolToInt(b.voter && !b.diskTainted)
	}
	return left-1 > len(w.config.voters)/2
}

// replaceRejectedDisk gives a broker that refuses to start from its disk an empty one, if the
// cluster can tolerate the loss.
func (w *World) replaceRejectedDisk(b *broker) {
	if b.diskTainted && w.canLoseDisk(b) {
		b.installEmptyDisk()
		b.voter = false
		w.trace("replaced", b.id, 0, 0)
	}
}

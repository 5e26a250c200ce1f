package node

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// These limits apply to the follower's side of direct replication, in which a producer takes a
// fetch round from its response to the next request, as the fetch loop does in fetcher.run. The
// producer never waits, because it acquires everything that it needs beforehand.

const (
	maxDirectBytes      = 16 << 10 // per response; larger ones are worth spreading over several CPUs
	maxDirectPartitions = 32       // per fetch
	maxDirectDiskDelay  = 10 * time.Millisecond
)

// roundProgress records how far a producer has advanced a fetch round. The fetch loop's goroutine
// continues from there.
type roundProgress uint8

const (
	progressSent    roundProgress = iota // the request is waiting at the leader, or its response has arrived
	progressBuilt                        // the next request is built but not yet sent
	progressBegun                        // the next request is not yet built; buildLock is held
	progressStopped                      // the fetch loop has nothing more to fetch
)

// tryClaimRound acquires buildLock and the ownership of all the round's replicas. It returns false,
// holding nothing, if it would have to wait, the round has too many partitions, or the disk is
// slow.
func (f *fetcher) tryClaimRound(now time.Time, r *fetchRound) bool {
	if len(r.plan.Asks) > maxDirectPartitions || f.diskIsSlow(now) {
		return false
	}
	select {
	case f.buildLock <- struct{}{}:
	default:
		return false
	}
	r.claimed = r.claimed[:0]
	for i := range r.plan.Asks {
		r.claimed = append(r.claimed, r.plan.Asks[i].Copy)
	}
	if !tryOwnAll(now, r.claimed) {
		<-f.buildLock
		return false
	}
	return true
}

// releaseRound releases everything that tryClaimRound acquired.
func (f *fetcher) releaseRound(now time.Time, r *fetchRound) {
	disownAll(now, r.claimed)
	<-f.buildLock
}

// diskIsSlow reports whether a call to this broker's disk has been pending for more than
// maxDirectDiskDelay.
func (f *fetcher) diskIsSlow(now time.Time) bool {
	w, ok := f.cfg.FS.(*watchedFS)
	return ok && w.pendingFor(now) > maxDirectDiskDelay
}

// canApplyDirectly reports whether the response is small, carries an update, and can be applied to
// the replicas without waiting for the disk. The caller must own the replicas.
func (r *fetchRound) canApplyDirectly(data [][]byte) bool {
	size, updated := 0, false
	for i := range r.resp.Partitions {
		a, c, d := &r.resp.Partitions[i], r.plan.Asks[i].Copy, partitionData(data, i)
		if a.Code != partition.OK || a.Diverging || len(d) > 0 && !c.canAppendWithoutSync(d) {
			return false
		}
		size += len(d)
		updated = updated || a.News(d, c.HighWatermark(), r.plan.Asks[i].Part.Start)
	}
	return updated && size <= maxDirectBytes
}

// canAppendWithoutSync reports whether this follower can append the batches with a plain write. The
// caller must own the replica.
func (r *Replica) canAppendWithoutSync(batches []byte) bool {
	b, _, err := log.SplitBatch(batches)
	return err == nil && r.Follower != nil && b.Epoch() == r.Follower.Epoch() && // then all batches have this epoch
		r.Log.OnlyWrites(b.Epoch(), len(batches)) && r.Log.RemovedBelow() <= r.Log.End()
}

// advanceRound applies a round's response to the replicas and builds the next request. It releases
// everything that the caller acquired with tryClaimRound, except that buildLock stays held if the
// result is progressBegun.
func (f *fetcher) advanceRound(now time.Time, r *fetchRound, data [][]byte) roundProgress {
	defer func() { disownAll(now, r.claimed) }()
	f.recordResponse(now, r, data)
	for i := range r.plan.Asks {
		if a := &r.plan.Asks[i]; a.News {
			a.Copy.Answered(now, a.Sequence, a.Part, r.resp.Partitions[a.At], partitionData(data, a.At))
		}
	}
	f.endRound(now, r, nil) // a response with an update is never followed by a backoff
	if f.beginRound(now, r.plan.Lane) == nil {
		<-f.buildLock
		return progressStopped
	}
	// Each round lists the replicas of the previous one, rotated by one. Any other list may include
	// replicas that the caller does not own.
	n := len(r.claimed)
	if len(r.plan.Asks) != n {
		return progressBegun
	}
	for i := range r.plan.Asks {
		if r.plan.Asks[i].Copy != r.claimed[(i+1)%n] {
			return progressBegun
		}
	}
	f.buildRequest(r, func(a *replica.LanesAsk[*Replica]) {
		r.buildOp.entry = a
		r.buildOp.perform(a.Copy, now)
	})
	return progressBuilt
}

// nextRound returns the fetch loop's next round, with its request built. That is the round that a
// producer has begun, if any, or else a new one. It returns nil if the loop should stop.
func (f *fetcher) nextRound(now time.Time, r *fetchRound) *fetchRound {
	p := r.progress
	r.progress = progressSent
	switch p {
	case progressStopped:
		return nil
	case progressBuilt:
		return r
	case progressBegun:
		f.buildRequest(r, func(a *replica.LanesAsk[*Replica]) { r.buildOp.run(now, a) })
		return r
	default:
		return f.prepareRound(now, r.plan.Lane)
	}
}

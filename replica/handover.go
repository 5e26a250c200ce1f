package replica

import "slices"

// BeginHandover prepares the leader for the shutdown of its broker. From then on, it rejects all writes if its
// successor would be below MinISR, because one uncommitted record would keep that successor from reporting its
// end to clients. Further calls have no effect.
func (l *Leader) BeginHandover() {
	if l.handoverEnd == nil {
		l.handoverEnd = new(l.logEnd)
	}
}

// ReadyForHandover reports whether any successor would let consumers read the records that this leader has
// accepted before [Leader.BeginHandover], which must have been called. A successor with fewer than MinISR in-sync
// replicas cannot advance the high watermark, so it must have learned it as a follower.
func (l *Leader) ReadyForHandover() bool {
	if l.exceedsMinISR() {
		return true
	}
	target := *l.handoverEnd
	if !l.hasMinISR() {
		target = l.highWatermark // it cannot advance
	}
	return !slices.ContainsFunc(l.followers, func(p followerProgress) bool { return p.inISR && p.highWatermark < target })
}

// handoverBlocksWrites reports whether a handover has begun that leaves a successor below MinISR.
func (l *Leader) handoverBlocksWrites() bool {
	hasSuccessor := len(l.state.ISR) > 1
	return l.handoverEnd != nil && hasSuccessor && !l.exceedsMinISR()
}

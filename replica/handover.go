package replica

import "slices"

// PrepareHandover reports whether any successor would let consumers read the records that this leader
// has accepted. A successor with fewer than MinISR in-sync replicas cannot advance the high watermark,
// so it must have learned it as a follower.
//
// The caller repeats the call until it returns true. Records that are appended after the first call
// are not awaited. From then on, the leader rejects all writes if its successor would be below MinISR,
// because one uncommitted record would keep that successor from reporting its end to clients.
func (l *Leader) PrepareHandover() (ready bool) {
	if l.handoverEnd == nil {
		l.handoverEnd = new(l.logEnd)
	}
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

package local

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// NextFetch returns the replica's part of the fetch with the given sequence number, or false for ok
// if it must not fetch from leader now. incremental is the result of
// [replica.Follower.CanFetchIncrementally] for start, which is the leader's log start.
func (r *Replica) NextFetch(now time.Time, leader partition.BrokerID, sequence int64, maxBytes int32, start log.Offset) (part replica.FetchPartition, ok, incremental bool) {
	if r.Unusable.Load() || r.Follower == nil || r.State.Leader != leader {
		return part, false, false
	}
	part, ok = r.Follower.Request(now, sequence, maxBytes)
	part.Behind = r.Behind.Load()
	return part, ok, ok && r.Follower.CanFetchIncrementally(now, start)
}

// HandleFetchResponse passes the follower the leader's response to the fetch with the given
// sequence number, and executes the output.
func (r *Replica) HandleFetchResponse(now time.Time, sequence int64, req replica.FetchPartition, a replica.FetchAnswer, data []byte) replica.Output {
	if r.Unusable.Load() || r.Follower == nil {
		return replica.Output{}
	}
	in := replica.Answered{Sequence: sequence, Request: req, Answer: a, Data: data, OwnEpoch: log.NoEpoch}
	if a.Diverging {
		in.OwnEpoch, in.OwnEnd, in.OwnKnown = r.Log.EndOf(a.DivergingEpoch)
	}
	if len(data) > 0 && (a.FirstRecordStoredAt != 0 || r.retention.followerCatchingUp) {
		return r.handleResponseWithStorageTimes(now, in)
	}
	return r.Step(now, in)
}

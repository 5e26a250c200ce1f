package local

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// Wants returns what to ask a leader for in the fetch of that sequence. wants is false if the copy
// asks for nothing now. cools is true if the leader may answer only when there is news; start is
// where its log starts.
func (c *Copy) Wants(now time.Time, leader partition.BrokerID, sequence int64, maxBytes int32, start log.Offset) (part replica.FetchPartition, wants, cools bool) {
	if c.Lost.Load() || c.Follower == nil || c.State.Leader != leader {
		return part, false, false
	}
	part, wants = c.Follower.Request(now, sequence, maxBytes)
	return part, wants, wants && c.Follower.MayCool(now, start)
}

// Answered hands a follower the leader's answer to a request of that sequence.
func (c *Copy) Answered(now time.Time, sequence int64, asked replica.FetchPartition, a replica.FetchAnswer, data []byte) replica.Output {
	if c.Lost.Load() || c.Follower == nil {
		return replica.Output{}
	}
	in := replica.Answered{Sequence: sequence, Request: asked, Answer: a, Data: data, OwnEpoch: log.NoEpoch}
	if a.Diverging {
		in.OwnEpoch, in.OwnEnd, in.OwnKnown = c.Log.EndOf(a.DivergingEpoch)
	}
	if len(data) > 0 && (a.FirstArrival != 0 || c.life.catchingUp) {
		return c.catchUp(now, in)
	}
	return c.Step(now, in)
}

package node

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// movedEnds returns [partition.SessionResponse.Ends]. served has the partitions of the response. The
// cost does not depend on the number of idle partitions.
func (k *consumerSession) movedEnds(served []local.Part) (ends []partition.SessionAnswer) {
	// add appends the current offsets of a partition, unless the response has the same.
	add := func(part local.Part, inResponse bool) {
		if part.Answer.Code != partition.OK || part.Copy.Role() != part.Role {
			return // a read reports the error
		}
		now := replica.ServeRead(&partition.ReadPartition{}, part.Copy.View(part.Role), part.Role.Begin)
		offsets := partition.ReadAnswer{HighWatermark: now.Answer.HighWatermark, Undecided: now.Undecided, Start: now.Answer.Start}
		if !inResponse || offsets.HighWatermark != part.Answer.HighWatermark || offsets.Undecided != part.Undecided {
			ends = append(ends, partition.SessionAnswer{ID: part.Answer.ID, ReadAnswer: offsets})
		}
	}
	for _, part := range served {
		add(part, true)
	}
	k.queueReady()
	for _, queue := range []*readQueue{&k.live, &k.backlogs.bursts, &k.backlogs.lagging} {
		for e := queue.reads.Front(); e != nil; e = e.Next() {
			add(e.Value.(sessionRead).part, false)
		}
	}
	return ends
}

// queueReady moves the ready partitions to the live queue, where they can be listed.
func (k *consumerSession) queueReady() {
	for {
		part, request, ok := k.TakeFirst()
		if !ok {
			return
		}
		k.live.push(sessionRead{part, request})
	}
}

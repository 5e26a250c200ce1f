package node

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// movedEnds returns [partition.SessionResponse.Ends]. served has the partitions of the response. The
// cost does not depend on the number of idle partitions.
func (k *consumerSession) movedEnds(served []local.Part) (ends []partition.SessionAnswer) {
	for i := range served {
		if !isReadable(&served[i]) {
			continue
		}
		moved := refreshOffsets(&served[i])
		if moved {
			ends = append(ends, endOf(&served[i]))
		}
	}
	k.queueReady()
	for _, queue := range []*readQueue{&k.live, &k.backlogs.bursts, &k.backlogs.lagging} {
		for e := queue.reads.Front(); e != nil; e = e.Next() {
			read := e.Value.(*sessionRead)
			if !isReadable(&read.part) {
				continue // its read reports the error
			}
			moved := refreshOffsets(&read.part)
			if moved || !read.endReported {
				read.endReported = true
				ends = append(ends, endOf(&read.part))
			}
		}
	}
	return ends
}

func isReadable(part *local.Part) bool {
	return part.Answer.Code == partition.OK && part.Replica.Role() == part.Role
}

// refreshOffsets updates the offsets in the result of part, and reports whether its end has moved.
func refreshOffsets(part *local.Part) (moved bool) {
	now := replica.ServeRead(&partition.ReadPartition{}, part.Replica.View(part.Role), part.Role.Begin)
	moved = now.Answer.HighWatermark != part.Answer.HighWatermark || now.Undecided != part.Undecided
	part.Answer.HighWatermark = now.Answer.HighWatermark
	part.Answer.Start = now.Answer.Start
	part.Undecided = now.Undecided
	return moved
}

func endOf(part *local.Part) partition.SessionAnswer {
	offsets := partition.ReadAnswer{HighWatermark: part.Answer.HighWatermark, Undecided: part.Undecided, Start: part.Answer.Start}
	return partition.SessionAnswer{ID: part.Answer.ID, ReadAnswer: offsets}
}

// queueReady moves the ready partitions to the live queue, where they can be listed.
func (k *consumerSession) queueReady() {
	for {
		part, request, ok := k.TakeFirst()
		if !ok {
			return
		}
		k.live.push(sessionRead{part: part, request: request})
	}
}

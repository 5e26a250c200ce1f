package replicatest

import (
	"errors"
	"math"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/diskadmission"
	"github.com/samsalog/samsa/replica/internal/local"
)

// admissionCounts counts the verdicts of leaders that are short of space.
type admissionCounts struct {
	admitted     int
	byShare      int // those of admitted that needed the unused share of their topics
	refused      int
	forFollowers int // refusals because of a full follower
}

func (c *admissionCounts) add(o admissionCounts) {
	c.admitted += o.admitted
	c.byShare += o.byShare
	c.refused += o.refused
	c.forFollowers += o.forFollowers
}

// checkAdmission compares the verdict on a batch with the free space of the disk itself (I56).
func (o *invariantChecker) checkAdmission(h replicaCallbacks, req *diskadmission.Request, verdict error) {
	p := h.c.p
	free, _ := p.broker.disk.Room(dataDir)
	left := free - int64(len(req.Batch))
	floor, hasShare := promisedFloor(h, req)
	usualFloor := floor
	if hasShare {
		floor = reservedDiskBytes + handlerSpaceBytes/8
	}
	switch {
	case errors.Is(verdict, local.ErrFollowerFull):
		o.admissionCounts.forFollowers++
		if !h.NeedsFullFollower() || usualFloor <= reservedDiskBytes {
			o.w.reportViolation("I56", "broker %d refuses a batch for %s because of a follower", p.id, req.Topic)
		}
	case verdict != nil:
		o.admissionCounts.refused++
		if left >= floor {
			o.w.reportViolation("I56", "broker %d refuses a batch for %s that leaves %d bytes, of which it needs %d", p.id, req.Topic, left, floor)
		}
	case req.Buffered || !p.diskSpace.InMargin(): // the broker may not have noticed yet that another program has filled its disk
	case left < floor && hasValue(req):
		o.w.reportViolation("I56", "broker %d admits a batch for %s that leaves %d bytes instead of %d", p.id, req.Topic, left, floor)
	case left < usualFloor && hasValue(req):
		o.admissionCounts.byShare++
		fallthrough
	default:
		o.admissionCounts.admitted++
	}
}

// promisedFloor returns the free space that the manual says a batch must leave, apart from the limits of the log.
// It also reports whether the batch may go further, because its topics have not used their share.
func promisedFloor(h replicaCallbacks, req *diskadmission.Request) (floor int64, hasShare bool) {
	const forNewWork = reservedDiskBytes + handlerSpaceBytes
	bytesOf := func(roles ...topics.Role) (total int64) {
		for _, role := range roles {
			total += h.UndeletedBytes(func(topic string) bool { return roleOf(topic) == role })
		}
		return total
	}
	role, isOutput := roleOf(req.Topic), req.Batch.Transactional() && !req.NewWork
	switch {
	case req.Topic == control.OffsetsTopic, role == topics.Cron:
		return math.MinInt64, false
	case role == topics.DeadLetters:
		return reservedDiskBytes * 7 / 8, false
	case role == topics.JobTable:
		return reservedDiskBytes, false
	case role == topics.Wait:
		return forNewWork - handlerSpaceBytes/8, bytesOf(topics.Wait) < handlerSpaceBytes/8
	case role == topics.JobCommands && req.Purpose == partition.ForJobQuery:
		return forNewWork - handlerSpaceBytes/8, bytesOf(topics.JobCommands, topics.JobTable) < handlerSpaceBytes/8
	case role == topics.JobCommands && (isOutput || req.Purpose == partition.ForJobEnd), role == topics.Inbox && isOutput:
		owner, _ := topics.ParseName(req.Topic)
		queued := h.UndeletedBytes(func(topic string) bool { return topic == req.Topic || topic == topics.JobTableTopic(owner) })
		return forNewWork - handlerSpaceBytes/2, queued < handlerSpaceBytes/4
	case isOutput:
		return math.MinInt64, false
	default:
		return forNewWork, false
	}
}

func roleOf(topic string) topics.Role {
	_, role := topics.ParseName(topic)
	return role
}

func hasValue(req *diskadmission.Request) bool {
	for rec := range req.Batch.Records() {
		if rec.Value != nil {
			return true
		}
	}
	return false
}

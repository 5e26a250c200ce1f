package node

import (
	"cmp"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/topics"
)

// A tombstoneHold keeps the expired tombstones that a handler still needs through one compaction. Each replica
// compacts by itself, so followers ask the groups too.
type tombstoneHold struct {
	replica *Replica
	round   *holdRound
	asked   bool
	need    need
}

// neededFrom implements [log.CompactConfig].NeededFrom.
func (h *tombstoneHold) neededFrom(upTo log.Offset) log.Offset {
	env := h.replica.env
	topic, _ := env.TopicByID(h.replica.ID.Topic)
	switch retention := topic.Config.TombstoneRetention; {
	case retention < 0: // forever, also for those that got their time of removal under an earlier setting
		return 0
	case retention > 0, env.groups.poll == nil, !topics.IsApplicationTopic(topic.Config, env):
		return upTo
	}
	h.asked = true
	h.need = h.round.firstNeed(h.replica, upTo)
	return h.need.offset
}

// finish publishes the result of the compaction, and schedules another if it has kept tombstones.
func (h *tombstoneHold) finish(done log.Compaction) {
	r := h.replica
	if !h.asked || done.HeldBytes == 0 {
		r.heldTombstones.Store(nil)
		return
	}
	r.heldTombstones.Store(&hold{group: h.need.group, bytes: done.HeldBytes})
	r.env.tickers.compaction.RequestAt(cmp.Or(h.need.recheckAt, time.Now().Add(groupPollInterval)))
}

// largestHold returns the replica's hold on tombstones if that is larger than the one on records.
func (r *Replica) largestHold(onRecords hold) hold {
	onTombstones := r.heldTombstones.Load()
	if onTombstones == nil || onTombstones.group == "" || onTombstones.bytes <= onRecords.bytes {
		return onRecords
	}
	if topic, _ := r.env.TopicByID(r.ID.Topic); !topic.Config.Compact { // no compaction will update it
		return onRecords
	}
	return *onTombstones
}

package servicelife

import (
	"errors"

	"github.com/samsalog/samsa"
)

// appendConditionally sends a record at the end of its partition. It first tries the ends that it
// has used before, which restarts, cleanup and recreated topics must not make valid again.
func (sim *simulation) appendConditionally() {
	r := sim.newRecord(pick(sim, allTopics...), healthy)
	p, _ := samsa.Murmur2.Partition([]byte(r.key), r.topic.Partitions)
	_, end, err := sim.client.Topic(r.topic.Name).Partition(p).Bounds(sim.ctx)
	sim.must(err)
	sim.logEvent("send record %d if %s/%d ends at %d", r.id, end.Topic, p, end.Offset)
	recs := []samsa.Record{r.toSamsaRecord()}
	for _, used := range sim.usedEnds {
		if used.Topic != end.Topic || used.Partition != p {
			continue
		}
		_, err := sim.producer.SendIf(sim.ctx, used, recs)
		conflict, _ := errors.AsType[*samsa.ConflictError](err)
		if used.TopicID == end.TopicID {
			sim.require(conflict != nil && conflict.End == end, "condition", "send at %+v, but the end is %+v: %v", used, end, err)
		} else {
			sim.require(errors.Is(err, samsa.ErrUnknownTopic), "condition", "send at %+v of a deleted topic: %v", used, err)
		}
	}
	sent, err := sim.producer.SendIf(sim.ctx, end, recs)
	sim.require(err == nil && sent[0].Offset == end.Offset, "condition", "send at the end %+v: %v, %v", end, sent, err)
	sim.withLock(func() { sim.markAcknowledged(r, sent[0]) })
	sim.usedEnds = append(sim.usedEnds, end)
}

package control

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// OffsetsTopic is the internal topic of the consumer groups. The first use of a group
// creates it, perhaps before all brokers have registered. So it starts with as many
// replicas as there are active brokers, and gets more as brokers come.
const OffsetsTopic = "__consumer_offsets"

const (
	offsetsPartitions = 8
	offsetsReplicas   = 3
)

// offsetsMinISR returns the MinISR of the internal topic in a cluster of that many brokers
// with copies. Groups go on when any one of the brokers is lost: two copies are demanded
// where there are three.
func offsetsMinISR(brokers int) int {
	return max(1, min(brokers, offsetsReplicas)-1)
}

// offsetsConfig settles the internal topic. Brokers pass only its name; the simulator also
// chooses the partitions and the segment size. replicas is how many copies a partition starts with.
func offsetsConfig(want partition.TopicConfig, brokers, active int, inMemory bool) (cfg partition.TopicConfig, replicas int) {
	replicas = max(1, min(active, offsetsReplicas))
	cfg = partition.TopicConfig{
		Name:           OffsetsTopic,
		Partitions:     want.Partitions,
		Replicas:       offsetsReplicas,
		MinISR:         min(replicas, offsetsMinISR(brokers)), // all replicas start in the ISR
		Retention:      -1,
		RetentionBytes: -1,
		SegmentBytes:   want.SegmentBytes,
		Compact:        true,
	}
	if cfg.Partitions == 0 {
		cfg.Partitions = offsetsPartitions
	}
	return cfg.WithDefaults(offsetsReplicas, inMemory), replicas
}

// tendOffsets adds the replicas that the internal topic still lacks, and keeps its MinISR
// at what the number of brokers allows (rule C16).
func (p *plan) tendOffsets() {
	topic, ok := p.c.table.Topic(OffsetsTopic)
	if !ok || p.full() || p.altered[topic.ID] {
		return
	}
	brokers := p.keepers()
	p.widen(topic, brokers)

	inSync, led := len(brokers), true // of the partition that has the fewest
	for n := range topic.Partitions {
		s := p.state(partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)})
		if s == nil {
			return // a registration changes it; the next entry will know
		}
		inSync = min(inSync, len(those(s.ISR, p.active)))
		led = led && s.Leader != partition.NoBroker
	}
	now, want := topic.Config.MinISR, offsetsMinISR(len(brokers))
	if now < want && inSync >= want || now > want && led {
		changed := topic.Config
		changed.MinISR = want
		p.changeTopic(topic, changed)
	}
}

// widen reassigns each partition that has too few replicas to those that it has and more.
// Only an active broker with room gets a new replica. A replica whose broker is away counts,
// because that broker may come back. A reassignment under way is extended, because the
// broker that it adds may be gone for good.
func (p *plan) widen(topic partition.Topic, brokers []partition.Broker) {
	free := slices.DeleteFunc(slices.Clone(brokers), func(b partition.Broker) bool { return !p.roomy(b.ID) })
	load := make(map[partition.BrokerID]int)
	for _, s := range topic.Partitions {
		for _, id := range s.Replicas {
			load[id]++
		}
	}
	for n, s := range topic.Partitions {
		id := partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}
		replicas := s.Replicas
		if s.Target != nil {
			replicas = s.Target
		}
		if target := grown(replicas, topic.Config.Replicas, free, load); len(target) > len(replicas) && !p.isTouched(id) {
			p.change(id, s, partition.Change{ISR: p.fit(id, s), Target: target})
		}
	}
}

// grown adds brokers to replicas until there are want of them: those in racks of
// their own first, then those that hold the fewest. It counts them in load.
func grown(replicas []partition.BrokerID, want int, brokers []partition.Broker, load map[partition.BrokerID]int) []partition.BrokerID {
	replicas = slices.Clone(replicas)
	for len(replicas) < want {
		present, others := make(map[string]int), []partition.Broker(nil) // by rack, and the rest
		for _, b := range brokers {
			if slices.Contains(replicas, b.ID) {
				present[b.Rack] = 1
			} else {
				others = append(others, b)
			}
		}
		if len(others) == 0 {
			break
		}
		best := slices.MinFunc(others, func(a, b partition.Broker) int { // of equals the first, which has the lowest id
			return cmp.Or(cmp.Compare(present[a.Rack], present[b.Rack]), cmp.Compare(load[a.ID], load[b.ID]))
		})
		replicas = append(replicas, best.ID)
		load[best.ID]++
	}
	return replicas
}

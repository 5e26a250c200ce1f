package control

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// OffsetsTopic is the internal topic of the consumer groups. The first use of a group creates it,
// possibly before all brokers have registered, so it starts with one replica per active broker, up
// to three, and gains more as brokers join.
const OffsetsTopic = topics.Offsets

const (
	offsetsTopicPartitions        = topics.OffsetsPartitions
	offsetsTopicReplicationFactor = 3
)

// offsetsTopicMinISR returns the MinISR of the offsets topic in a cluster where the given number of
// brokers store replicas. Groups must survive the loss of any one broker, so two replicas are
// required only where there are three.
func offsetsTopicMinISR(brokers int) int {
	return max(1, min(brokers, offsetsTopicReplicationFactor)-1)
}

// OffsetsTopicReplication returns the replication of the offsets topic in a cluster where the given
// number of brokers store replicas.
func OffsetsTopicReplication(brokers int) partition.Replication {
	return partition.Replication{Replicas: min(brokers, offsetsTopicReplicationFactor), MinISR: offsetsTopicMinISR(brokers)}
}

// offsetsTopicConfig returns the configuration of the offsets topic and the initial number of
// replicas per partition. Brokers pass only the name in want; the simulator also sets the partition
// count and the segment size.
func offsetsTopicConfig(want partition.TopicConfig, brokers, active int, inMemory bool) (cfg partition.TopicConfig, replicas int) {
	replicas = max(1, min(active, offsetsTopicReplicationFactor))
	cfg = partition.TopicConfig{
		Name:           OffsetsTopic,
		Partitions:     want.Partitions,
		Replicas:       offsetsTopicReplicationFactor,
		MinISR:         min(replicas, offsetsTopicMinISR(brokers)), // all replicas start in the ISR
		Retention:      -1,
		RetentionBytes: -1,
		SegmentBytes:   want.SegmentBytes,
		Compact:        true,
	}
	if cfg.Partitions == 0 {
		cfg.Partitions = offsetsTopicPartitions
	}
	return cfg.WithDefaults(offsetsTopicReplicationFactor, inMemory), replicas
}

// maintainOffsetsTopic adds the replicas that the offsets topic still lacks, and adjusts its MinISR
// to the number of brokers (rule C16).
func (p *metadataPlan) maintainOffsetsTopic() {
	topic, ok := p.controller.table.Topic(OffsetsTopic)
	if !ok || p.isEntryFull() || p.alteredTopics[topic.ID] {
		return
	}
	brokers := p.dataBrokers()
	p.addMissingReplicas(topic, brokers)

	inSync, allHaveLeader := len(brokers), true // smallest ISR size; whether all partitions have a leader
	for n := range topic.Partitions {
		s := p.plannedPartitionState(partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)})
		if s == nil {
			return // a registration changes the partition; retry in the next entry
		}
		inSync = min(inSync, len(filterBrokers(s.ISR, p.isBrokerActive)))
		allHaveLeader = allHaveLeader && s.Leader != partition.NoBroker
	}
	current, want := topic.Config.MinISR, offsetsTopicMinISR(len(brokers))
	if current < want && inSync >= want || current > want && allHaveLeader {
		changed := topic.Config
		changed.MinISR = want
		p.changeTopic(topic, changed)
	}
}

// addMissingReplicas starts a reassignment that adds replicas to each partition that has too few.
// Only an active broker with free space gets a new replica. A replica whose broker is down still
// counts, because the broker may return. A reassignment in progress is extended, because the broker
// that it adds may be permanently gone.
func (p *metadataPlan) addMissingReplicas(topic partition.Topic, brokers []partition.Broker) {
	free := slices.DeleteFunc(slices.Clone(brokers), func(b partition.Broker) bool { return !p.isActiveWithDiskSpace(b.ID) })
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
		if target := extendReplicas(replicas, topic.Config.Replicas, free, load); len(target) > len(replicas) && !p.changesPartition(id) {
			p.planPartitionChange(id, s, partition.Change{ISR: p.retainedISR(id, s), Target: target})
		}
	}
}

// dropOffsetsReplicas removes a fenced broker from partitions of the offsets topic. Each must have a
// leader, which holds all its committed records. Rule C16 then replaces the replicas if it can.
func (p *metadataPlan) dropOffsetsReplicas(ids []partition.ID, broker partition.BrokerID) {
	stays := func(id partition.BrokerID) bool { return id != broker }
	for _, id := range ids {
		if p.changesPartition(id) {
			continue
		}
		current, _ := p.controller.table.Partition(id)
		s := *current
		if s.Origin, s.Target = filterBrokers(s.Origin, stays), filterBrokers(s.Target, stays); len(s.Origin) == 0 || len(s.Target) == 0 {
			s.Origin, s.Target = nil, nil
		}
		p.planPartitionChange(id, &s, partition.Change{ISR: p.retainedISR(id, current), Replicas: filterBrokers(s.Replicas, stays)})
	}
}

// extendReplicas returns replicas with brokers added until there are want of them or no broker is
// left. It prefers brokers in unused racks, then those with the lowest load, and increments load
// for each broker that it adds.
func extendReplicas(replicas []partition.BrokerID, want int, brokers []partition.Broker, load map[partition.BrokerID]int) []partition.BrokerID {
	replicas = slices.Clone(replicas)
	for len(replicas) < want {
		present, others := make(map[string]int), []partition.Broker(nil) // racks in use; brokers without a replica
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
		best := slices.MinFunc(others, func(a, b partition.Broker) int { // ties go to the first, which has the lowest ID
			return cmp.Or(cmp.Compare(present[a.Rack], present[b.Rack]), cmp.Compare(load[a.ID], load[b.ID]))
		})
		replicas = append(replicas, best.ID)
		load[best.ID]++
	}
	return replicas
}

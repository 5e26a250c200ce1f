package limits

import (
	"fmt"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// These are the costs in a Load. Every broker keeps the metadata of all partitions, so even a voter without
// data has a load.
const (
	replicaCost  = 16 // a partition of which the broker has a replica
	metadataCost = 1  // any other partition
	topicCost    = 2  // a topic, unless a replica of its first partition covers that
)

// A Load is the usage of [Partitions] on each broker, or an addition to it. The zero Load is empty.
type Load struct {
	common   int64 // on every broker
	byBroker map[partition.BrokerID]int64
}

// LoadOf returns the load of topics. Samsa's internal topics have none.
func LoadOf(all ...partition.Topic) (l Load) {
	for _, t := range all {
		if !topics.IsInternal(t.Config.Name) {
			l.AddPartitions(0, t.Partitions)
			l.ChangeConfigs("", t.KafkaConfigs)
		}
	}
	return l
}

// AddPartitions adds partitions to a topic that has the given number already.
func (l *Load) AddPartitions(existing int, added []*partition.State) {
	for i, s := range added {
		cost := int64(metadataCost)
		if existing+i == 0 {
			cost += topicCost
		}
		l.common += cost
		for _, id := range s.Replicas {
			l.addToBroker(id, replicaCost-cost)
		}
	}
}

// AddEvenly adds partitions that have not been placed, as if brokers shared their replicas equally.
func (l *Load) AddEvenly(partitions, replicas int, brokers []partition.BrokerID) {
	l.common += int64(partitions) * metadataCost
	for _, id := range brokers {
		l.addToBroker(id, int64(partitions*min(replicas, len(brokers)))*(replicaCost-metadataCost)/int64(len(brokers)))
	}
}

// ChangeConfigs accounts for a change of [partition.Topic.KafkaConfigs].
func (l *Load) ChangeConfigs(before, after string) {
	l.common += Partitions.Weight(replicaCost*len(after)) - Partitions.Weight(replicaCost*len(before))
}

// Add adds another load.
func (l *Load) Add(other Load) {
	l.common += other.common
	for id, cost := range other.byBroker {
		l.addToBroker(id, cost)
	}
}

func (l *Load) addToBroker(id partition.BrokerID, cost int64) {
	if l.byBroker == nil {
		l.byBroker = make(map[partition.BrokerID]int64)
	}
	l.byBroker[id] += cost
}

func (l *Load) cost(id partition.BrokerID) int64 { return l.common + l.byBroker[id] }

// Used returns a broker's usage, in partitions.
func (l *Load) Used(id partition.BrokerID) int64 { return l.cost(id) / replicaCost }

// Check returns why a broker with the given limit cannot take the growth of a topic, or "" if it can. A limit
// that is not positive means none.
func (l *Load) Check(id partition.BrokerID, limit int64, topic string, growth Load) (reason string) {
	priority := Ordinary
	if _, role := topics.ParseName(topic); role != topics.Application {
		priority = Host
	}
	total := (l.cost(id) + growth.cost(id)) / replicaCost
	if limit <= 0 || growth.cost(id) <= 0 || total <= priority.ceiling(limit) {
		return ""
	}
	return fmt.Sprintf("broker %d would count %d partitions, and its MaxPartitions is %d", id, total, limit)
}

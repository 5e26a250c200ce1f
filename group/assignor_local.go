package group

import "github.com/samsalog/samsa/partition"

// localUniform is [Uniform] with a preference for local partitions: those whose preferred leader is the
// broker in which the member is embedded. The member reads them without the network. The preference only
// breaks ties, so it neither unbalances the group nor causes a rebalance.
//
// The current leader would be a worse guide, because a restarted process joins its groups before its
// broker gets its leaderships back.
type localUniform struct {
	// preferredLeaders returns the preferred leader of each partition of a topic.
	preferredLeaders func(topic string) []partition.BrokerID
	// homes holds the broker of each embedded member, by member ID. See [Coordinator.withHomes].
	homes map[string]partition.BrokerID
}

// Assign implements [Assignor].
func (a localUniform) Assign(members []Subscriber, topics []Topic) [][]partition.ID {
	b := newUniformBalancer(members, topics)
	if len(a.homes) == 0 {
		return b.balance()
	}
	homes := make([]partition.BrokerID, len(members))
	for m := range members {
		homes[m] = a.homes[members[m].Member]
	}
	leaders := make(map[partition.UUID][]partition.BrokerID) // only for the topics that need a decision
	b.isLocal = func(m int, id partition.ID) bool {
		byPartition, ok := leaders[id.Topic] // shorter than the topic if that has just been deleted
		if !ok {
			byPartition = a.preferredLeaders(b.nameOf(id.Topic))
			leaders[id.Topic] = byPartition
		}
		return int(id.Partition) < len(byPartition) && byPartition[id.Partition] == homes[m]
	}
	return b.balance()
}

// withHomes returns a, with the brokers of the group's members if it uses them.
func (c *Coordinator) withHomes(a Assignor) Assignor {
	local, ok := a.(localUniform)
	if !ok {
		return a
	}
	local.homes = make(map[string]partition.BrokerID)
	for id, m := range c.members {
		if home := m.record.Home.Broker; home != partition.NoBroker {
			local.homes[id] = home
		}
	}
	return local
}

package resize

import (
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
)

// A Cluster is the state from which plans and steps are computed.
type Cluster struct {
	*partition.Table
	Controller partition.BrokerID
	Voters     []partition.BrokerID // sorted
	Learners   []partition.BrokerID // brokers that are becoming voters; known only to brokers

	// Unusable lists voters that the metadata shows as running, but that have just failed to confirm
	// their vote. They count as down.
	Unusable []partition.BrokerID
}

// newCluster returns the cluster that an image describes.
func newCluster(im partition.Image) (Cluster, error) {
	t, err := partition.Restore(im)
	return Cluster{Table: t, Controller: im.Controller, Voters: slices.Compact(slices.Sorted(slices.Values(im.Voters)))}, err
}

// isActive reports whether a broker is registered and running.
func (c Cluster) isActive(id partition.BrokerID) bool {
	b, ok := c.Broker(id)
	return ok && !b.Fenced && !b.Stopping && !slices.Contains(c.Unusable, id)
}

// canHost reports whether a broker can copy or lead a partition now.
func (c Cluster) canHost(id partition.BrokerID) bool {
	b, _ := c.Broker(id)
	return c.isActive(id) && !b.Full
}

// A Plan is the state of a cluster at the end of its running resize. It is immutable.
type Plan struct {
	version int64
	hosts   []partition.Broker
	err     error // why the hosts cannot store the topics; then only version and hosts are set

	voters []partition.BrokerID
	topics map[partition.UUID]topicPlan
}

type topicPlan struct {
	partition.Replication
	partitions [][]partition.BrokerID // the replicas of each partition
}

// newPlan plans the cluster's resize. A broker that has not registered yet is assumed to store
// replicas, and to have no rack.
func newPlan(c Cluster) *Plan {
	p := &Plan{version: c.Resize().Version, hosts: goalHosts(c), topics: make(map[partition.UUID]topicPlan)}
	if p.err = control.CheckResizeHosts(c.Table, len(p.hosts)); p.err != nil {
		return p
	}
	p.voters = chooseVoters(c)
	all := c.Topics()
	assignments := make([][]*assignment, len(all))
	for i, topic := range all {
		want := replicationOn(c, topic, len(p.hosts))
		p.topics[topic.ID] = topicPlan{Replication: want}
		for _, s := range topic.Partitions {
			assignments[i] = append(assignments[i], &assignment{state: s, want: want.Replicas})
		}
	}
	assignReplicas(p.hosts, assignments)
	for i, topic := range all {
		planned := p.topics[topic.ID]
		for _, a := range assignments[i] {
			planned.partitions = append(planned.partitions, a.replicas)
		}
		p.topics[topic.ID] = planned
	}
	return p
}

// Update returns p if it still applies to the cluster, and otherwise a new plan. p may be nil.
// Keeping a plan saves computing the layout again after each step.
func (p *Plan) Update(c Cluster) *Plan {
	if p == nil || p.err != nil || p.version != c.Resize().Version || !slices.Equal(p.hosts, goalHosts(c)) ||
		slices.ContainsFunc(c.Topics(), func(t partition.Topic) bool { return len(t.Partitions) != len(p.topics[t.ID].partitions) }) {
		return newPlan(c)
	}
	return p
}

// goalHosts returns the IDs and racks of the goal's brokers that store replicas.
func goalHosts(c Cluster) (hosts []partition.Broker) {
	for _, id := range c.Resize().Brokers {
		if b, _ := c.Broker(id); !b.VoterOnly {
			hosts = append(hosts, partition.Broker{ID: id, Rack: b.Rack})
		}
	}
	return hosts
}

// replicationOn returns the replication of a topic on the given number of hosts.
func replicationOn(c Cluster, topic partition.Topic, hosts int) partition.Replication {
	if topics.IsInternal(topic.Config.Name) {
		return control.OffsetsTopicReplication(hosts)
	}
	return c.ReplicationOn(topic, hosts)
}

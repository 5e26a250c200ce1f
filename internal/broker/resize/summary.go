package resize

import (
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A Summary describes the difference between a cluster and its plan.
type Summary struct {
	Brokers, Leaving                []partition.BrokerID
	Voters, AddVoters, RemoveVoters []partition.BrokerID
	Topics                          []TopicSummary // only those that change
	Partitions                      int
	Bytes                           int64
	Warnings                        []string
}

// A TopicSummary describes the changes to one topic.
type TopicSummary struct {
	Name                          string
	ReplicasBefore, ReplicasAfter int
	MinISRBefore, MinISRAfter     int
	Partitions                    int
	Bytes                         int64
}

// usage holds what brokers have reported about their disks. A broker that did not respond is absent.
type usage map[partition.BrokerID]diskUsage

type diskUsage struct {
	free, total int64 // -1 if unknown
	inMemory    bool
	replicas    map[partition.ID]int64
	unsound     []partition.ID // replicas that are damaged, or whose size is unknown
}

// summarize compares a cluster with the plan.
func (p *Plan) summarize(c Cluster, used usage) Summary {
	sum := Summary{
		Brokers: slices.Clone(c.Resize().Brokers), Voters: slices.Clone(p.voters),
		AddVoters: without(p.voters, c.Voters), RemoveVoters: without(c.Voters, p.voters),
	}
	for _, b := range c.Brokers() {
		if !slices.Contains(sum.Brokers, b.ID) && !slices.Contains(c.Resize().Drained, b.ID) {
			sum.Leaving = append(sum.Leaving, b.ID)
		}
	}
	incoming := make(map[partition.BrokerID]int64)
	var unmeasured []partition.BrokerID
	for _, topic := range c.Topics() {
		want := p.topics[topic.ID]
		t := TopicSummary{
			Name: topic.Config.Name, ReplicasBefore: topic.Config.Replicas, ReplicasAfter: want.Replicas,
			MinISRBefore: topic.Config.MinISR, MinISRAfter: want.MinISR,
		}
		if topics.IsInternal(t.Name) {
			t.ReplicasBefore = len(topic.Partitions[0].Replicas) // its configuration always says 3
		}
		for n, target := range want.partitions {
			s, id := topic.Partitions[n], partitionID(topic, n)
			if s.Target == nil && slices.Equal(s.Replicas, target) {
				continue
			}
			t.Partitions++
			for _, to := range without(target, s.ISR) {
				if _, ok := used[s.Leader]; !ok && s.Leader != partition.NoBroker && !slices.Contains(unmeasured, s.Leader) {
					unmeasured = append(unmeasured, s.Leader)
				}
				missing := max(0, used[s.Leader].replicas[id]-used[to].replicas[id])
				t.Bytes += missing
				incoming[to] += missing
			}
		}
		if t.Partitions > 0 || t.ReplicasBefore != t.ReplicasAfter || t.MinISRBefore != t.MinISRAfter {
			sum.Topics = append(sum.Topics, t)
			sum.Partitions += t.Partitions
			sum.Bytes += t.Bytes
		}
	}
	sum.Warnings = p.toleranceWarnings(c)
	for _, id := range sum.Brokers {
		if disk, ok := used[id]; ok && disk.free >= 0 && incoming[id] > disk.free {
			sum.Warnings = append(sum.Warnings, fmt.Sprintf("broker %d must copy %d bytes, but has only %d free", id, incoming[id], disk.free))
		}
	}
	if len(unmeasured) > 0 {
		sum.Warnings = append(sum.Warnings, fmt.Sprintf("the brokers %v did not report their sizes, so there is more to copy than shown", unmeasured))
	}
	return sum
}

// toleranceWarnings describes the ways in which the planned cluster cannot survive a broker's failure.
func (p *Plan) toleranceWarnings(c Cluster) (warnings []string) {
	switch {
	case len(c.Resize().Brokers) == 1:
		return []string{"a single broker tolerates no failure, and holds the only replica of every record"}
	case len(p.voters) == 1:
		warnings = append(warnings, fmt.Sprintf("the quorum tolerates no failure, because broker %d is its only voter; add a third broker, which may be VoterOnly", p.voters[0]))
	}
	var single, strict []string
	for _, topic := range c.Topics() {
		switch want := p.topics[topic.ID]; {
		case want.Replicas == 1 && len(p.hosts) > 1:
			single = append(single, topic.Config.Name)
		case want.Replicas == want.MinISR:
			strict = append(strict, topic.Config.Name)
		}
	}
	if len(single) > 0 {
		warnings = append(warnings, "topics that keep a single replica, unless you set RaiseReplicas (-raise-replicas): "+abbreviate(single))
	}
	if len(strict) > 0 {
		warnings = append(warnings, "topics whose writes stop if one of their brokers fails, because MinISR equals Replicas: "+abbreviate(strict))
	}
	return warnings
}

// abbreviate lists the first few names.
func abbreviate(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

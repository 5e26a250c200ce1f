package group

import (
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// An Assignor decides which member reads which partition. It must be deterministic: the same
// arguments give the same result on every machine.
type Assignor interface {
	// Assign returns the target partitions of each member. A member may get only partitions of
	// topics that it subscribes to, and no partition may be assigned twice. Members are sorted by
	// ID and topics by name. A subscription may name topics that do not exist.
	Assign(members []Subscriber, topics []Topic) [][]partition.ID
}

// A Subscriber describes a group member to an assignor.
type Subscriber struct {
	Member   string         // member ID, which changes on every restart
	Instance string         // InstanceID, which survives restarts; empty if the member is not static
	Client   string         // human-readable client name; may be empty
	Rack     string         // empty if unknown
	Topics   []string       // subscribed topics, sorted
	Target   []partition.ID // the member's previous target assignment
}

// runAssignor calls an assignor and validates the result. It returns an error if the assignor
// panics, or assigns a partition that does not exist, assigns one twice, or assigns one to a member
// that does not subscribe to its topic.
func runAssignor(a Assignor, members []Subscriber, topics []Topic) (targets [][]partition.ID, err error) {
	if a == nil {
		return nil, errors.New("this broker does not have it in Config.Assignors")
	}
	defer func() {
		if panicValue := recover(); panicValue != nil {
			targets, err = nil, fmt.Errorf("panic: %v", panicValue)
		}
	}()
	targets = a.Assign(members, topics)
	if len(targets) != len(members) {
		return nil, errors.New("the result does not fit the members and topics")
	}
	byID := topicsByID(topics)
	assigned := map[partition.ID]bool{}
	for i, ids := range targets {
		for _, id := range ids {
			t, exists := byID[id.Topic]
			if !exists || !partitionExists(id, t) || assigned[id] || !subscribes(members[i], t) {
				return nil, fmt.Errorf("partition %d of topic %q went to member %s, which cannot have it", id.Partition, t.Name, members[i].Member)
			}
			assigned[id] = true
		}
		targets[i] = sorted(ids)
	}
	return targets, nil
}

// previousTargets returns each member's previous target, without the partitions that no longer
// exist or are no longer subscribed to. It is the fallback when an assignor fails.
func previousTargets(members []Subscriber, topics []Topic) [][]partition.ID {
	byID := topicsByID(topics)
	targets := make([][]partition.ID, len(members))
	for i, m := range members {
		targets[i] = filter(m.Target, func(id partition.ID) bool {
			t, exists := byID[id.Topic]
			return exists && partitionExists(id, t) && subscribes(m, t)
		})
	}
	return targets
}

func topicsByID(topics []Topic) map[partition.UUID]Topic {
	byID := make(map[partition.UUID]Topic, len(topics))
	for _, t := range topics {
		byID[t.ID] = t
	}
	return byID
}

func partitionExists(id partition.ID, t Topic) bool {
	return id.Partition >= 0 && int(id.Partition) < t.Partitions
}

func subscribes(m Subscriber, t Topic) bool {
	_, found := slices.BinarySearch(m.Topics, t.Name)
	return found
}

package group

import (
	"slices"
	"strings"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// IsRequeueTopic reports whether package service/handle uses a topic for the dead letters that were
// sent back to a group: "GROUP.again", or "GROUP.again-" and 16 hexadecimal digits.
func IsRequeueTopic(group, topic string) bool {
	rest, ok := strings.CutPrefix(topic, group+".again")
	return ok && (rest == "" || len(rest) == 17 && strings.TrimRight(rest, "0123456789abcdef") == "-")
}

// assignGroup is assign, except that the group's requeue topics are balanced separately. They are
// nearly always empty, so they must not count as a member's load.
func assignGroup(group string, a Assignor, members []Subscriber, topics []Topic) ([][]partition.ID, error) {
	var regular, requeue []Topic
	for _, t := range topics {
		if t.Partitions == 1 && IsRequeueTopic(group, t.Name) {
			requeue = append(requeue, t)
		} else {
			regular = append(regular, t)
		}
	}
	if len(requeue) == 0 || len(regular) == 0 {
		return assign(a, members, topics)
	}
	visible := slices.Clone(members)
	for i, target := range keep(members, regular) {
		visible[i].Target = target
	}
	targets, err := assign(a, visible, regular)
	if err != nil {
		return nil, err
	}
	for i, ids := range (Uniform{}).Assign(members, requeue) {
		targets[i] = sorted(slices.Concat(targets[i], ids))
	}
	return targets, nil
}

// markReset removes the leader epoch from a non-member's commit in the group's ".again" topic, as
// Kafka's tools may send one. Handlers recognize a reset by the missing epoch, and do not let it
// skip letters.
func markReset(r offsets.CommitRequest, meta Metadata) offsets.CommitRequest {
	if r.MemberEpoch > offsets.NoMember {
		return r
	}
	again, _, ok := meta.Topic(r.Group + ".again")
	if !ok {
		return r
	}
	r.Partitions = slices.Clone(r.Partitions)
	for i, p := range r.Partitions {
		if p.ID.Topic == again && p.Metadata == "" {
			r.Partitions[i].Epoch = log.NoEpoch
		}
	}
	return r
}

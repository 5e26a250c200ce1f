package group

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// IsRequeueTopic reports whether topic is one that package service/handle uses for dead letters
// that were requeued for the group. Such a topic is named "GROUP.again", or "GROUP.again-" followed
// by 16 hexadecimal digits.
func IsRequeueTopic(group, topic string) bool {
	owner, role := topics.ParseName(topic)
	return owner == group && (role == topics.Requeue || role == topics.Forward)
}

// assignGroupPartitions is like runAssignor, but balances the group's requeue topics separately.
// They are nearly always empty, so they must not count towards a member's load.
func assignGroupPartitions(group string, a Assignor, members []Subscriber, all []Topic) ([][]partition.ID, error) {
	regular := make([]Topic, 0, len(all))
	var requeue []Topic
	var states []stateTopics
	for _, t := range all {
		if input, ok := stateInput(group, t, all); ok {
			states = append(states, stateTopics{input, t})
		} else if t.Partitions == 1 && IsRequeueTopic(group, t.Name) {
			requeue = append(requeue, t)
		} else {
			regular = append(regular, t)
		}
	}
	if len(regular) == len(all) || len(regular) == 0 {
		return runAssignor(a, members, all)
	}
	if _, isRange := a.(Range); isRange && len(states) > 0 && len(regular) == 1 {
		// The keys of a state stay in the first partitions when more are added. Ranges would give those
		// to the first members only.
		a = RoundRobin{}
	}
	visible := slices.Clone(members)
	for i, target := range previousTargetAssignments(members, regular) {
		visible[i].Target = target
	}
	targets, err := runAssignor(a, visible, regular)
	if err != nil {
		return nil, err
	}
	for _, s := range states {
		s.assignForwardTopic(members, targets)
	}
	for i, ids := range (Uniform{}).Assign(members, requeue) {
		targets[i] = sortIntoSet(slices.Concat(targets[i], ids))
	}
	return targets, nil
}

// stateTopics holds the input of handlers with state, and the topic through which they forward records to
// the owner of the input's partition with the same number.
type stateTopics struct{ input, forward Topic }

// stateInput returns the input if t is the forward topic of a state. No other has several partitions.
func stateInput(group string, t Topic, all []Topic) (input Topic, ok bool) {
	if t.Partitions > 1 && IsRequeueTopic(group, t.Name) {
		if i := slices.IndexFunc(all, func(source Topic) bool { return topics.ForwardTopic(group, source.Name) == t.Name }); i >= 0 {
			return all[i], true
		}
	}
	return Topic{}, false
}

// assignForwardTopic appends each partition of the forward topic to the target that has the same partition
// of the input, or else to that of the first subscriber.
func (s stateTopics) assignForwardTopic(members []Subscriber, targets [][]partition.ID) {
	subscribers := subscribersOf(sortedMemberIndices(members), members, s.forward)
	if len(subscribers) == 0 {
		return
	}
	owners := slices.Repeat(subscribers[:1], s.forward.Partitions)
	for _, m := range subscribers {
		for _, id := range targets[m] {
			if id.Topic == s.input.ID && partitionExists(id, s.forward) {
				owners[id.Partition] = m
			}
		}
	}
	for p, m := range owners {
		targets[m] = append(targets[m], s.forward.Partition(p))
	}
}

// clearRequeueEpochOnOffsetReset removes the leader epoch from an offset reset on the group's
// ".again" topic, which holds requeued dead letters. A reset is a commit without metadata from a
// non-member, such as an admin tool. Handlers recognize a reset by its missing epoch, and do not
// let it skip requeued records. Kafka's tools may send an epoch, which would hide the reset.
func clearRequeueEpochOnOffsetReset(r offsets.CommitRequest, meta Metadata) offsets.CommitRequest {
	if r.MemberEpoch > offsets.NoMember {
		return r
	}
	requeueTopic, _, ok := meta.Topic(topics.RequeueTopic(r.Group))
	if !ok {
		return r
	}
	r.Partitions = slices.Clone(r.Partitions)
	for i, p := range r.Partitions {
		if p.ID.Topic == requeueTopic && p.Metadata == "" {
			r.Partitions[i].Epoch = log.NoEpoch
		}
	}
	return r
}

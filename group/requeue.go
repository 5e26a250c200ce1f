package group

import (
	"slices"

	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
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
	var regular, requeue []Topic
	for _, t := range all {
		if t.Partitions == 1 && IsRequeueTopic(group, t.Name) {
			requeue = append(requeue, t)
		} else {
			regular = append(regular, t)
		}
	}
	if len(requeue) == 0 || len(regular) == 0 {
		return runAssignor(a, members, all)
	}
	visible := slices.Clone(members)
	for i, target := range previousTargetAssignments(members, regular) {
		visible[i].Target = target
	}
	targets, err := runAssignor(a, visible, regular)
	if err != nil {
		return nil, err
	}
	for i, ids := range (Uniform{}).Assign(members, requeue) {
		targets[i] = sortedPartitionSet(slices.Concat(targets[i], ids))
	}
	return targets, nil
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

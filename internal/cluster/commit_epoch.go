package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// If a partition loses records, new ones get their offsets, and only a commit's leader epoch shows
// that it does not cover those. So a commit that lacks an epoch gets the partition's current one.
// A missing epoch also identifies an offset reset, so [offsets.ResetMetadata] takes over that role.

// otherKindTimeout limits how long a reset waits for the coordinator of another group.
const otherKindTimeout = 2 * time.Second

// WithEpoch implements [consume.Cluster]. It adds no epoch where nothing would validate it: at
// offset 0, on Kafka, and in a requeue topic, where handlers ignore a reset.
func (r *Router) WithEpoch(groupName string, p offsets.PartitionCommit) offsets.PartitionCommit {
	if p.Epoch != log.NoEpoch || p.Offset <= 0 || r.IsKafka() {
		return p
	}
	t, _ := r.View.TopicByID(p.ID.Topic)
	st, known := r.View.State(p.ID)
	if known && !group.IsRequeueTopic(groupName, t.Config.Name) {
		p.Epoch = st.Epoch
		p.Metadata = cmp.Or(p.Metadata, offsets.ResetMetadata)
	}
	return p
}

// WithEpochs is [Router.WithEpoch] for the commits of a non-member. It leaves a reset unchanged if it
// overrides a pending handover between a handler and a process: builds of release 0.9.0 warn of the
// records that such a reset skips only if it has neither an epoch nor metadata.
func (gc GroupClient) WithEpochs(ctx context.Context, groupName string, ps []offsets.PartitionCommit) []offsets.PartitionCommit {
	result := make([]offsets.PartitionCommit, len(ps))
	for i, p := range ps {
		result[i] = gc.router.WithEpoch(groupName, p)
	}
	isReset := func(p offsets.PartitionCommit) bool { return p.Metadata == offsets.ResetMetadata }
	if !slices.ContainsFunc(result, isReset) {
		return result
	}
	pending := gc.liveCommitsOfOtherKind(ctx, groupName)
	for i, p := range result {
		if isReset(p) && pending[p.ID] {
			result[i] = ps[i]
		}
	}
	return result
}

// liveCommitsOfOtherKind returns the partitions in which the process with a handler's name has the
// progress, or the handler with a process's name. A group that cannot be described has none.
func (gc GroupClient) liveCommitsOfOtherKind(ctx context.Context, groupName string) map[partition.ID]bool {
	other, isProcess := topics.CutInputGroup(groupName)
	if !isProcess {
		if _, hasInbox := gc.router.View.Topic(topics.InboxTopic(groupName)); !hasInbox {
			return nil
		}
		other = topics.InputGroup(groupName)
	}
	ctx, cancel := context.WithTimeout(ctx, otherKindTimeout)
	defer cancel()
	info, _ := gc.Describe(ctx, other)
	live := make(map[partition.ID]bool)
	for _, c := range info.Commits {
		live[c.ID] = !deploy.IsRetired(c.Commit.Metadata)
	}
	return live
}

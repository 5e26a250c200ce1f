package cluster

import (
	"cmp"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
)

// If a partition loses records, new ones get their offsets, and only a commit's leader epoch shows
// that it does not cover those. So a commit that lacks an epoch gets the partition's current one.
// A missing epoch also identifies an offset reset, so [offsets.ResetMetadata] takes over that role.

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

// WithEpochs is [Router.WithEpoch] for the commits of a non-member.
func (gc GroupClient) WithEpochs(groupName string, ps []offsets.PartitionCommit) []offsets.PartitionCommit {
	result := make([]offsets.PartitionCommit, len(ps))
	for i, p := range ps {
		result[i] = gc.router.WithEpoch(groupName, p)
	}
	return result
}

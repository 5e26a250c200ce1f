package handle

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// warnOfMinISRMismatches logs the group's topics whose MinISR differs from that of their sources. Pass
// its result to the next call, which then sends no request and logs nothing unless there is a new one.
func (m *maintainer) warnOfMinISRMismatches(ctx context.Context, checked []topics.Mismatch) []topics.Mismatch {
	router := unexported.Router(m.client)
	find := func(sources []string) []topics.Mismatch {
		return topics.GroupMismatches(m.cfg.Group, router.TopicAdmin().ReplicationSources(sources...), router.TopicConfig)
	}
	suspected := find(m.cfg.Topics)
	if !slices.ContainsFunc(suspected, func(found topics.Mismatch) bool { return !slices.Contains(checked, found) }) {
		return suspected
	}
	others, err := consumedTopics(ctx, router, m.cfg.Group) // another member may have a stricter source
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) && !errors.Is(err, samsa.ErrDenied) {
		m.tickers.maintenance.Request()
		return checked
	}
	for _, found := range find(slices.Concat(m.cfg.Topics, others)) {
		if !slices.Contains(checked, found) {
			m.cfg.Logger.Warn("MinISR of a handler topic differs from that of its sources",
				"group", m.cfg.Group, "topic", found.Topic, "min_isr", found.Have.MinISR, "sources_min_isr", found.Want.MinISR, "remedy", found.Remedy())
		}
	}
	return suspected
}

// consumedTopics returns the topics in which a group has commits or assigned partitions.
func consumedTopics(ctx context.Context, router *cluster.Router, group string) (names []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, maintenanceInterval)
	defer cancel()
	info, err := router.Groups().Describe(ctx, group)
	if err != nil {
		return nil, err
	}
	var ids []partition.ID
	for _, m := range info.Members {
		ids = append(ids, m.Target...)
	}
	for _, c := range info.Commits {
		ids = append(ids, c.ID)
	}
	for _, id := range ids {
		if t, ok := router.View.TopicByID(id.Topic); ok {
			names = append(names, t.Config.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

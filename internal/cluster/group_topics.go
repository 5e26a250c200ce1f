package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A Subscription lists the topics that a group reads: those of its members, and those in which it has commits.
type Subscription struct {
	Group  string
	Topics []string // sorted; omits those that the client may not describe
	Err    error    // why the topics are unknown
}

// Subscriptions describes all groups that the client can list, except those of schedulers. The view should be current.
func (gc GroupClient) Subscriptions(ctx context.Context) ([]Subscription, error) {
	names, err := gc.CompleteNames(ctx)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		_, ofScheduler := topics.ParseSchedulerGroup(name)
		return ofScheduler
	})
	all := make([]Subscription, len(names))
	parallel.ForEach(len(names), parallel.MaxRequests, func(i int) {
		info, err := gc.DescribeReader(ctx, names[i])
		all[i] = Subscription{Group: names[i], Topics: gc.topicsOf(info)}
		if err != nil && !errors.Is(err, partition.UnknownGroup) {
			all[i].Err = fmt.Errorf("group %q: %w", names[i], err)
		}
	})
	return all, nil
}

func (gc GroupClient) topicsOf(info group.Info) (names []string) {
	for _, m := range info.Members {
		names = append(names, m.Topics...)
	}
	for _, c := range info.Commits {
		if t, ok := gc.router.View.TopicByID(c.ID.Topic); ok {
			names = append(names, t.Config.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

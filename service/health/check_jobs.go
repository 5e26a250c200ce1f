package health

import (
	"context"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// A jobScheduler is the scheduler of one topic.
type jobScheduler struct {
	topic   string
	group   samsa.GroupInfo
	summary jobtable.Summary
	err     error
}

// collectSchedulers must follow collectGroups. It reads a job table only if the group's commit has no
// summary, as after the group has expired.
func (c *collector) collectSchedulers(ctx context.Context) {
	if c.GroupsError != "" {
		return
	}
	for _, t := range c.Topics {
		// The jobs of a deleted topic are reported as leftovers.
		if topic, role := topics.ParseName(t.Config.Name); role == topics.JobTable && !t.Restoring && c.topic(topic) != nil {
			c.schedulers = append(c.schedulers, jobScheduler{topic: topic, group: samsa.GroupInfo{Name: topics.SchedulerGroup(topic)}})
		}
	}
	forEachConcurrently(len(c.schedulers), func(i int) {
		j, ok := &c.schedulers[i], false
		if k := slices.IndexFunc(c.Groups, func(g Group) bool { return g.Name == j.group.Name }); k >= 0 {
			j.group = c.Groups[k].GroupInfo
		}
		if len(j.group.Partitions) > 0 {
			j.summary, ok = jobtable.ParseMetadata(j.group.Partitions[0].Metadata)
		}
		if !ok {
			j.summary, j.err = scheduler.Summarize(ctx, c.client, j.topic)
		}
	})
	c.schedulers = slices.DeleteFunc(c.schedulers, func(j jobScheduler) bool { return c.isExpectedDenial(j.err) })
}

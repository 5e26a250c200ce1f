package backup

import (
	"slices"

	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// renameSchedulers lets the pending jobs of a renamed topic follow it.
func (p *plan) renameSchedulers(byName map[string]*topicPlan) {
	for from, to := range p.cfg.Rename {
		for _, nameFor := range []func(string) string{topics.JobCommandTopic, topics.JobTableTopic} {
			if t := byName[nameFor(from)]; t != nil {
				t.request.Config.Name = nameFor(to)
			}
		}
	}
	for i, c := range p.point.Commits {
		if topic, ok := topics.ParseSchedulerGroup(c.Group); ok && p.cfg.Rename[topic] != "" {
			p.point.Commits[i].Group = topics.SchedulerGroup(p.cfg.Rename[topic])
		}
	}
	slices.SortFunc(p.point.Commits, archive.Commit.Compare)
}

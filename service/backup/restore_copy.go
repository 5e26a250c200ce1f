package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// isCopy reports whether t is restored under another name beside its original. The groups do the work of its
// records in the original, and must not repeat it if their pattern matches the new name.
func (p *plan) isCopy(t *archive.Topic) bool {
	original, exists := p.topic(t.Config.Name)
	return exists && original.ID == t.ID && p.marks[t.ID] == "" && p.cfg.Rename[t.Config.Name] != ""
}

// dropProgressOfCopies removes the archived commits, wait topics and jobs of the copies.
func (p *plan) dropProgressOfCopies() {
	byID, dropped := p.point.TopicsByID(), make(map[string]bool)
	for _, r := range readerships(p.point.Commits) {
		if t := byID[r.topic]; p.isCopy(t) {
			dropped[topics.WaitTopic(r.group, t.Config.Name)] = true
		}
	}
	for _, t := range p.point.Topics {
		if p.isCopy(&t) {
			dropped[topics.JobCommandTopic(t.Config.Name)], dropped[topics.JobTableTopic(t.Config.Name)] = true, true
		}
	}
	keepTopics(p.point, func(t *archive.Topic) bool { return !dropped[t.Config.Name] })
	p.point.Commits = slices.DeleteFunc(p.point.Commits, func(c archive.Commit) bool { return p.isCopy(byID[c.ID.Topic]) })
}

// positionGroupsAfterCopies commits the end of each copy for the groups that read its original now.
func (p *plan) positionGroupsAfterCopies(ctx context.Context) error {
	copies := slices.DeleteFunc(slices.Clone(p.topics), func(t *topicPlan) bool { return !p.isCopy(t.Topic) })
	if len(copies) == 0 {
		return nil
	}
	names, err := p.router.Groups().CompleteNames(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		info, err := p.router.Groups().Describe(ctx, name)
		if err != nil && !errors.Is(err, partition.UnknownGroup) {
			return fmt.Errorf("group %q: %w", name, err)
		}
		for _, t := range copies {
			reads := slices.ContainsFunc(info.Commits, func(c offsets.FetchAnswer) bool { return c.ID.Topic == t.ID })
			for _, m := range info.Members {
				reads = reads || slices.Contains(m.Topics, t.Config.Name)
			}
			if !reads {
				continue
			}
			for i := range t.Partitions { // plan.commits lowers the offset to the end
				p.point.Commits = append(p.point.Commits, archive.Commit{Group: name, ID: partitionID(t.Topic, i), Offset: math.MaxInt64, Epoch: log.NoEpoch})
			}
		}
	}
	slices.SortFunc(p.point.Commits, archive.Commit.Compare)
	return nil
}

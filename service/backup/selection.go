package backup

import (
	"fmt"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

func validateTopics(field string, entries []string) error {
	for _, entry := range entries {
		if err := topics.Validate(entry); err != nil {
			return fmt.Errorf("%s: %w: %w", field, samsa.ErrInvalidTopic, err)
		}
	}
	return nil
}

// A readership is a group that has commits in a topic.
type readership struct {
	group string
	topic partition.UUID
}

func readerships(commits []archive.Commit) []readership {
	var all []readership
	for _, c := range commits {
		if r := (readership{c.Group, c.ID.Topic}); len(all) == 0 || all[len(all)-1] != r {
			all = append(all, r)
		}
	}
	return all
}

// selectTopics returns the names of p's topics that match entries, or of all if there are no entries.
// It adds the topics in which the handlers of their groups keep records. Of those, it omits the dead
// letters and requeued records for which present returns true.
func selectTopics(p *archive.Point, entries []string, present func(name string) bool) map[string]bool {
	selected := make(map[string]bool)
	for _, t := range p.Topics {
		if len(entries) == 0 || topics.MatchAny(entries, t.Config.Name) {
			selected[t.Config.Name] = true
		}
	}
	if len(selected) == len(p.Topics) {
		return selected
	}
	byID, readers, groups := p.TopicsByID(), readerships(p.Commits), make(map[string]bool)
	for _, r := range readers {
		groups[r.group] = groups[r.group] || selected[byID[r.topic].Config.Name]
	}
	for _, t := range p.Topics {
		name := t.Config.Name
		if _, waits := topics.WaitTopicGroup(name); !waits && belongsToHandlers(p, &t) && groups[name[:strings.LastIndexByte(name, '.')]] && !present(name) {
			selected[name] = true
		}
	}
	for _, r := range readers {
		if source := byID[r.topic].Config.Name; selected[source] && p.Topic(topics.WaitTopic(r.group, source)) != nil {
			selected[topics.WaitTopic(r.group, source)] = true
		}
	}
	return selected
}

func belongsToHandlers(p *archive.Point, t *archive.Topic) bool {
	return topics.BelongsToHandlers(t.Config.Name, t.Config.MaxBatchBytes, func(name string) bool { return p.Topic(name) != nil })
}

// keepTopics removes all other topics from p, and their commits.
func keepTopics(p *archive.Point, keep func(*archive.Topic) bool) {
	all, commits := p.Topics, p.Commits
	p.Topics, p.Commits = nil, nil
	for _, t := range all {
		if keep(&t) {
			p.Topics = append(p.Topics, t)
		}
	}
	byID := p.TopicsByID()
	for _, c := range commits {
		if t := byID[c.ID.Topic]; t != nil && c.ID.Partition >= 0 && int(c.ID.Partition) < len(t.Partitions) {
			p.Commits = append(p.Commits, c)
		}
	}
}

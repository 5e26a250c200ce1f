package main

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/health"
)

// A supportingTopic is a topic that Samsa keeps for a group or for another topic.
type supportingTopic struct {
	health.Topic
	parent topics.Parent
	role   topics.Role
}

func memberOf(names []string) func(string) bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return func(name string) bool { return set[name] }
}

// splitTopics separates the topics that belong to one of the groups or to another topic from the rest.
func (c *invocation) splitTopics(all []health.Topic, groups []string) (rest []health.Topic, supporting []supportingTopic) {
	topicExists, groupExists := memberOf(unexported.KnownTopics(c.client)), memberOf(groups)
	for _, t := range all {
		if parent, role := topics.ParentOf(t.Config, topicExists, groupExists); parent == (topics.Parent{}) {
			rest = append(rest, t)
		} else {
			supporting = append(supporting, supportingTopic{t, parent, role})
		}
	}
	return rest, supporting
}

// totalSize returns -1 if any size is unknown.
func totalSize(all []supportingTopic) (bytes int64) {
	for _, t := range all {
		if t.Bytes < 0 {
			return -1
		}
		bytes += t.Bytes
	}
	return bytes
}

// printSupportingTopics shows a person the topics that "topic list" has folded into parent.
func (c *invocation) printSupportingTopics(parent topics.Parent) error {
	mayBelong := func(name string) bool {
		owner, role := topics.ParseName(name)
		return role != topics.Application && (owner == parent.Group || owner == parent.Topic)
	}
	if !c.printsForPerson() || !slices.ContainsFunc(unexported.KnownTopics(c.client), mayBelong) { // spares the health check
		return nil
	}
	report := c.checkHealth(parent.Topic == "") // a scheduler is checked with the groups
	_, own := c.splitTopics(report.Topics, []string{parent.Group})
	if own = slices.DeleteFunc(own, func(t supportingTopic) bool { return t.parent != parent }); len(own) == 0 {
		return nil
	}
	worst := make(map[string]health.Kind)
	for _, p := range slices.Backward(report.Problems) {
		for _, tp := range p.Partitions {
			worst[tp.Topic] = p.Kind
		}
	}
	c.PrintInfo("")
	for _, p := range report.Problems {
		if p.Kind == health.OverdueJobs && p.Topic == parent.Topic {
			c.PrintInfo("%s", p)
		}
	}
	return cli.PrintList(&c.Console, own, []any{"SUPPORTING TOPIC", "HOLDS", "SIZE", "PROBLEM"}, func(t supportingTopic) []any {
		return []any{t.Config.Name, t.role.Contents(), textfmt.Size(t.Bytes), cmp.Or(worst[t.Config.Name], "-")}
	})
}

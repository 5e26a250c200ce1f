package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/internal/gaps/recordcount"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/health"
)

// countTimeout limits the reading by which a table leaves transaction markers out of its counts.
const countTimeout = 3 * time.Second

func listTopics(f *flagSet) func(*invocation) error {
	all := f.Bool("all", false, "also list the supporting topics of groups and topics on a terminal")
	return func(c *invocation) error {
		if !c.printsForPerson() {
			names, err := c.client.Topics(c.ctx)
			if err != nil {
				return err
			}
			return c.printNames(names)
		}
		report := c.checkHealth(true)
		listed := slices.DeleteFunc(slices.Clone(report.Topics), func(t health.Topic) bool { return t.Internal })
		var folded []supportingTopic
		if !*all {
			listed, folded = c.splitTopics(listed, c.groupsIfAvailable())
		}
		counter := recordcount.New(c.client, report, nil)
		ctx, cancel := context.WithTimeout(c.ctx, countTimeout)
		defer cancel()
		counts := make(map[string]recordcount.Count)
		if !c.JSON {
			for i, count := range counter.Topics(ctx, listed) {
				counts[listed[i].Config.Name] = count
			}
		}
		err := cli.PrintList(&c.Console, listed, []any{"TOPIC", "PARTITIONS", "REPLICAS", "RECORDS", "SIZE", "RETENTION"}, func(t health.Topic) []any {
			records, retention := formatRecords(counts[t.Config.Name]), cli.FormatDuration(t.Config.Retention)
			if t.Config.CompactAndDelete {
				retention += ", compacted"
			} else if t.Config.Compact {
				retention = "compacted"
			} else if t.Config.KeyHistory {
				retention += ", key history"
			}
			return []any{t.Config.Name, len(t.Partitions), t.Config.Replicas, records, textfmt.Size(t.Bytes), retention}
		})
		if len(folded) > 0 {
			c.PrintInfo("and %s with %s; see -all, samsa group show or samsa topic show", textfmt.Plural(len(folded), "supporting topic"), textfmt.Size(totalSize(folded)))
		}
		return err
	}
}

// groupsIfAvailable returns no names if a coordinator is down, because topics can be listed without them.
func (c *invocation) groupsIfAvailable() []string {
	ctx, cancel := context.WithTimeout(c.ctx, time.Second)
	defer cancel()
	names, _ := c.client.Groups(ctx)
	return names
}

func listGroups(f *flagSet) func(*invocation) error {
	all := f.Bool("all", false, "also list the groups of schedulers on a terminal")
	return func(c *invocation) error {
		names, err := c.client.Groups(c.ctx)
		if err != nil {
			return err
		}
		if !c.printsForPerson() {
			return c.printNames(names)
		}
		report := c.checkHealth(false)
		counter := recordcount.New(c.client, report, nil)
		ctx, cancel := context.WithTimeout(c.ctx, countTimeout)
		defer cancel()
		groups := make(map[string]health.Group)
		for _, g := range report.Groups {
			groups[g.Name] = g
		}
		if topicExists := memberOf(unexported.KnownTopics(c.client)); !*all {
			names = slices.DeleteFunc(names, func(name string) bool { return topics.ParentOfGroup(name, topicExists) != "" })
		}
		if err := c.printFailingHandlers(report, names...); err != nil {
			return err
		}
		handlers := triage.States(report)
		isFailing := func(name string) bool { return handlers[name] == triage.Failing }
		failing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isFailing(name) })
		names = append(failing, slices.DeleteFunc(names, isFailing)...)
		return cli.PrintList(&c.Console, names, []any{"GROUP", "STATE", "MEMBERS", "LAG", "OLDEST", "DEAD LETTERS"}, func(name string) []any {
			g := groups[name]
			if g.Status == "" {
				return []any{name, cli.UnknownCell, cli.UnknownCell, cli.UnknownCell, cli.UnknownCell, cli.UnknownCell}
			}
			state, age, dead := triage.Status(g.GroupInfo), "-", formatCount(int64(g.DeadLetters))
			if handlers[name] != "" {
				state += ", " + string(handlers[name])
			}
			if g.Stalled {
				state += ", stalled"
			}
			if g.Paused {
				state += ", paused"
			}
			if g.Age >= time.Second {
				age = cli.FormatDuration(g.Age.Round(time.Second))
			}
			if g.MoreDeadLetters {
				dead += "+"
			}
			lag, _ := counter.Group(ctx, g)
			return []any{name, state, len(g.Members), formatRecords(lag), age, dead}
		})
	}
}

func formatRecords(c recordcount.Count) string {
	if c.Bound {
		return "up to " + formatCount(c.N)
	}
	return formatCount(c.N)
}

// formatCount formats a number that is negative if it is unknown.
func formatCount(n int64) string {
	if n < 0 {
		return cli.UnknownCell
	}
	return fmt.Sprint(n)
}

package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/health"
)

func listTopics(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		if !c.printsForPerson() {
			return c.printNames(c.client.Topics())
		}
		topics := slices.DeleteFunc(c.checkHealth(true).Topics, func(t health.Topic) bool { return t.Internal })
		return cli.PrintList(&c.Console, topics, []any{"TOPIC", "PARTITIONS", "REPLICAS", "RECORDS", "SIZE", "RETENTION"}, func(t health.Topic) []any {
			records, retention := formatCount(t.Records), cli.FormatDuration(t.Config.Retention)
			if t.Config.Compact && t.Records > 0 {
				records = "up to " + records // compaction leaves gaps between the offsets
			}
			if t.Config.CompactAndDelete {
				retention += ", compacted"
			} else if t.Config.Compact {
				retention = "compacted"
			}
			return []any{t.Config.Name, len(t.Partitions), t.Config.Replicas, records, cli.FormatSize(t.Bytes), retention}
		})
	}
}

func listGroups(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		names, err := c.client.Groups(c.ctx)
		if err != nil {
			return err
		}
		if !c.printsForPerson() {
			return c.printNames(names)
		}
		groups := make(map[string]health.Group)
		for _, g := range c.checkHealth(false).Groups {
			groups[g.Name] = g
		}
		return cli.PrintList(&c.Console, names, []any{"GROUP", "STATE", "MEMBERS", "LAG", "OLDEST", "DEAD LETTERS"}, func(name string) []any {
			g := groups[name]
			if g.Status == "" {
				return []any{name, cli.UnknownCell, cli.UnknownCell, cli.UnknownCell, cli.UnknownCell, cli.UnknownCell}
			}
			state, age, dead := g.Status, "-", formatCount(int64(g.DeadLetters))
			if g.Stalled {
				state += ", stalled"
			}
			if g.Age >= time.Second {
				age = cli.FormatDuration(g.Age.Round(time.Second))
			}
			if g.MoreDeadLetters {
				dead += "+"
			}
			return []any{name, state, len(g.Members), formatCount(int64(g.Lag)), age, dead}
		})
	}
}

// formatCount formats a number that is negative if it is unknown.
func formatCount(n int64) string {
	if n < 0 {
		return cli.UnknownCell
	}
	return fmt.Sprint(n)
}

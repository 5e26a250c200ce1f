package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/recordcount"
	"github.com/samsalog/samsa/service/health"
)

// countTimeout limits the reading by which a table leaves transaction markers out of its counts.
const countTimeout = 3 * time.Second

func listTopics(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		if !c.printsForPerson() {
			return c.printNames(c.client.Topics())
		}
		report := c.checkHealth(true)
		counter := recordcount.New(c.client, report, nil)
		ctx, cancel := context.WithTimeout(c.ctx, countTimeout)
		defer cancel()
		topics := slices.DeleteFunc(slices.Clone(report.Topics), func(t health.Topic) bool { return t.Internal })
		return cli.PrintList(&c.Console, topics, []any{"TOPIC", "PARTITIONS", "REPLICAS", "RECORDS", "SIZE", "RETENTION"}, func(t health.Topic) []any {
			records, retention := formatRecords(counter.Topic(ctx, t)), cli.FormatDuration(t.Config.Retention)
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
		report := c.checkHealth(false)
		counter := recordcount.New(c.client, report, nil)
		ctx, cancel := context.WithTimeout(c.ctx, countTimeout)
		defer cancel()
		groups := make(map[string]health.Group)
		for _, g := range report.Groups {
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

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// parseDueTime reads a time, or a delay from now.
func parseDueTime(text string) (time.Time, error) {
	if at, ok := cli.ParseTime(text); ok {
		return at, nil
	}
	if delay, err := cli.ParseDuration(text); err == nil && delay >= 0 {
		return time.Now().Add(delay), nil
	}
	return time.Time{}, errors.New("give a delay such as 10m or 7d, or a time such as 2031-01-31 08:00")
}

// describeScheduled returns a line for each topic in which a group's handlers have scheduled records.
// The partitions must be sorted by topic.
func describeScheduled(partitions []samsa.GroupPartition) (lines []string) {
	total, first := 0, time.Time{}
	for i, p := range partitions {
		if n, due := window.Scheduled(p); n > 0 {
			if total += n; first.IsZero() || due.Before(first) {
				first = due
			}
		}
		if total > 0 && (i == len(partitions)-1 || partitions[i+1].Topic != p.Topic) {
			lines = append(lines, fmt.Sprintf("%s has %s; the first is due at %s", p.Topic, textfmt.Plural(total, "scheduled record"), first.Format(time.RFC3339)))
			total, first = 0, time.Time{}
		}
	}
	return lines
}

// warnAboutWaitTopics names the wait topics that a deletion has left behind. owns reports whether a
// wait topic belonged to the deleted object, given the group in its name.
func (c *invocation) warnAboutWaitTopics(owns func(waitTopic, group string) bool) {
	left := slices.DeleteFunc(unexported.KnownTopics(c.client), func(name string) bool {
		group, role := topics.ParseName(name)
		return role != topics.Wait || !owns(name, group)
	})
	if len(left) > 0 {
		c.Warn("handlers keep waiting and scheduled records in %s, where they never expire; use samsa topic delete unless you need them", strings.Join(left, ", "))
	}
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/internal/gaps/recordcount"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/health"
)

// groupInfo returns the state of a group, or an error if the group does not exist.
func (c *invocation) groupInfo(name string) (samsa.GroupInfo, error) {
	info, err := c.client.Group(name).Info(c.ctx)
	if errors.Is(err, samsa.ErrUnknownGroup) {
		return info, unknownGroupError(name)
	}
	return info, err
}

func unknownGroupError(name string) error {
	return fmt.Errorf("group %q has neither members nor offsets; samsa group list shows the names", name)
}

// groupJSON is the JSON output of "group show".
type groupJSON struct {
	samsa.GroupInfo
	Paused bool `json:",omitempty"`
}

func showGroup(f *flagSet) func(*invocation) error {
	maxLag := f.Int64("max-lag", -1, "exit with code 3 if the group is more `records` behind in a partition (default no limit)")
	maxAge := f.Duration("max-age", 0, "exit with code 3 if the oldest record that the group has still to read is older than this `time` (default no limit)")
	watch := defineWatchFlag(f)
	return func(c *invocation) error {
		return c.renderOnceOrWatch(*watch, func() error {
			info, err := c.groupInfo(c.args[0])
			if err != nil {
				return err
			}
			info.Partitions = slices.DeleteFunc(info.Partitions, func(p samsa.GroupPartition) bool {
				return deploy.IsRetired(p.Metadata) // another group has the progress
			})
			lags, err := handle.LagOf(c.ctx, c.client, info)
			if err != nil && *maxAge > 0 {
				return err
			}
			report := c.checkHealthForGroup(info)
			if err := c.printFailingHandlers(report, info.Name, topics.InputGroup(info.Name), topics.TimerGroup(info.Name)); err != nil {
				return err
			}
			counted := c.countLags(info, report)
			if c.printsForPerson() {
				info.Status = triage.Status(info)
			}
			if state := triage.States(report)[info.Name]; state != "" {
				info.Status += ", " + string(state)
			}
			for i, p := range info.Partitions {
				_, info.Partitions[i].Lag = window.Lag(p)
			}
			if err := c.PrintJSONOrTable(groupJSON{info, c.isPaused(info.Name)}, func(row func(...any)) { c.writeGroupTable(info, lags, counted, row) }); err != nil {
				return err
			}
			if err := c.printSupportingTopics(topics.Parent{Group: info.Name}); err != nil {
				return err
			}
			return checkLagLimits(info, lags, *maxLag, *maxAge)
		})
	}
}

// checkHealthForGroup returns as much of a report as a person's view of a group needs. It is empty for a script.
func (c *invocation) checkHealthForGroup(info samsa.GroupInfo) health.Report {
	runsHandlers := len(info.Members) > 0 && slices.Contains(unexported.KnownTopics(c.client), topics.DeadLetterTopic(info.Name))
	if !c.printsForPerson() || !runsHandlers && !slices.ContainsFunc(info.Partitions, mayCountMarkers) {
		return health.Report{}
	}
	return c.checkHealth(!runsHandlers)
}

func mayCountMarkers(p samsa.GroupPartition) bool { return p.Lag > 1 }

// countLags formats the lags that may include transaction markers. It returns none for a script, which
// expects plain numbers.
func (c *invocation) countLags(info samsa.GroupInfo, report health.Report) map[samsa.TopicPartition]string {
	behind := slices.DeleteFunc(slices.Clone(info.Partitions), func(p samsa.GroupPartition) bool { return !mayCountMarkers(p) })
	if len(behind) == 0 || !c.printsForPerson() {
		return nil
	}
	counter := recordcount.New(c.client, report, nil)
	ctx, cancel := context.WithTimeout(c.ctx, countTimeout)
	defer cancel()
	counted := make(map[samsa.TopicPartition]string)
	for i, lag := range counter.Lags(ctx, behind) {
		counted[behind[i].TopicPartition] = formatRecords(lag)
	}
	return counted
}

// checkLagLimits returns a cli.ProblemFoundError if a group exceeds maxLag or maxAge, or if that
// cannot be ruled out. A negative maxLag and a zero maxAge mean no limit.
func checkLagLimits(info samsa.GroupInfo, lags []handle.Lag, maxLag int64, maxAge time.Duration) error {
	for _, p := range info.Partitions {
		if maxLag >= 0 && int64(p.Lag) > maxLag {
			return cli.ProblemFoundError(fmt.Sprintf("group %s is %d records behind in %s/%d; the limit is %d", info.Name, p.Lag, p.Topic, p.Partition, maxLag))
		}
	}
	for _, p := range info.Partitions {
		if p.End < 0 && (maxLag >= 0 || maxAge > 0) {
			return cli.ProblemFoundError(fmt.Sprintf("the lag of group %s in %s/%d is unknown, because the partition has no working leader; see samsa status", info.Name, p.Topic, p.Partition))
		}
	}
	for _, l := range lags {
		if maxAge > 0 && l.Age > maxAge {
			return cli.ProblemFoundError(fmt.Sprintf("group %s is %v behind in %s; the limit is %v", info.Name, l.Age.Round(time.Second), l.Topic, maxAge))
		}
	}
	return nil
}

func (c *invocation) writeGroupTable(info samsa.GroupInfo, lags []handle.Lag, counted map[samsa.TopicPartition]string, row func(...any)) {
	owners := make(map[samsa.TopicPartition]string)
	for _, m := range info.Members {
		name := m.ID
		if alias := cmp.Or(m.InstanceID, m.Client); alias != "" {
			name = fmt.Sprintf("%s (%s)", alias, m.ID)
		}
		if info.Assignor == share.AssignorName {
			name = "(shared)"
		}
		if c.printsForPerson() && triage.IsDown(m) {
			name += ", down"
		}
		for _, p := range m.Assigned {
			owners[p] = name
		}
	}
	slices.SortFunc(info.Partitions, func(a, b samsa.GroupPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	row("PARTITION", "COMMITTED", "END", "LAG", "MEMBER")
	for _, p := range info.Partitions {
		lag := cmp.Or(counted[p.TopicPartition], fmt.Sprint(p.Lag))
		row(fmt.Sprintf("%s/%d", p.Topic, p.Partition), formatOffset(p.Committed), formatOffset(p.End), lag, owners[p.TopicPartition])
	}
	memberRow := row
	if !c.printsForPerson() { // scripts do not expect the host
		memberRow = func(cells ...any) { row(cells[:len(cells)-1]...) }
	}
	if len(info.Members) > 0 {
		row()
		memberRow("MEMBER", "CLIENT", "INSTANCE", "PARTITIONS", "STATE", "HOST")
	}
	for _, m := range info.Members {
		state := "live"
		if m.Away {
			state = "away"
		}
		if c.printsForPerson() && triage.IsDown(m) {
			state = fmt.Sprintf("broker %d is down", m.DownBroker)
		}
		memberRow(m.ID, cmp.Or(m.Client, "-"), cmp.Or(m.InstanceID, "-"), len(m.Assigned), state, cmp.Or(m.Host, cli.UnknownCell))
	}
	row()
	row(fmt.Sprintf("%s, members: %d, assignor: %s", info.Status, len(info.Members), cmp.Or(info.Assignor, "not known")))
	if c.isPaused(info.Name) {
		row("the group is paused; samsa group resume lets it continue")
	}
	for _, l := range lags {
		if l.Age >= time.Second {
			row(fmt.Sprintf("the oldest record to read in %s is %v old", l.Topic, l.Age.Round(time.Second)))
		}
	}
	for _, line := range describeScheduled(info.Partitions) {
		row(line)
	}
}

// formatOffset formats an offset for a table, with "-" for an unknown one.
func formatOffset(off samsa.Offset) string {
	if off < 0 {
		return "-"
	}
	return fmt.Sprint(off)
}

func evictMember(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		info, err := c.groupInfo(c.args[0])
		if err != nil {
			return err
		}
		id := c.args[1]
		at := slices.IndexFunc(info.Members, func(m samsa.MemberInfo) bool { return m.ID == id || m.InstanceID == id })
		if at >= 0 { // otherwise the cluster rejects the eviction and lists the members
			m := info.Members[at]
			if err := c.confirm("take %d partitions of group %s from member %s", len(m.Assigned), info.Name, id); err != nil {
				return err
			}
			id = m.ID
		}
		if err := c.wrapChangeError(c.client.Group(info.Name).Evict(c.ctx, id)); err != nil {
			return err
		}
		c.PrintInfo("member %s is evicted", c.args[1])
		return nil
	}
}

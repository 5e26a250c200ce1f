package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/service/health"
)

// statusJSON is the JSON output of "status".
type statusJSON struct {
	samsa.ClusterInfo
	Problems     []health.Problem
	Tolerance    health.Tolerance
	BrokerStates []brokerState
	Backups      []health.Backup       `json:",omitempty"`
	Resize       *samsa.ResizeProgress `json:",omitempty"` // nil unless one is in progress
	ACLs         string                `json:",omitempty"` // see aclStatus
}

// A brokerState holds the vote and the disk of a broker. Its sizes are -1 if they are unknown.
type brokerState struct {
	ID                  samsa.BrokerID
	Vote                string // "yes", "no", "lost" or "unknown"
	DiskFree, DiskTotal int64
	InMemory            bool
	Drained             bool // a resize has left the broker out, so it may stop
}

func newBrokerState(b health.Broker) brokerState {
	s := brokerState{ID: b.ID, DiskFree: -1, DiskTotal: -1, Drained: b.Drained}
	if b.Status != nil {
		s.DiskFree, s.DiskTotal, s.InMemory = b.Status.DiskFree, b.Status.DiskTotal, b.Status.InMemory
	}
	switch {
	case !b.Voter:
		s.Vote = "no"
	case b.Status == nil:
		s.Vote = "unknown"
	case b.Status.Voting:
		s.Vote = "yes"
	default:
		s.Vote = "lost"
	}
	return s
}

func showStatus(f *flagSet) func(*invocation) error {
	watch := defineWatchFlag(f)
	failOn := health.Degraded
	defineEnumFlag(f, &failOn, "fail-on", "exit with code 3 for a problem of this `severity` or worse", health.Advice, health.Warning, health.Degraded, health.Critical)
	skipGroups := f.Bool("skip-groups", false, "do not check the consumer groups")
	return func(c *invocation) error {
		return c.renderOnceOrWatch(*watch, func() error { return c.printStatus(c.checkHealth(*skipGroups), failOn) })
	}
}

// checkHealth examines the cluster within a third of -timeout, which leaves time for further requests.
func (c *invocation) checkHealth(skipGroups bool) health.Report {
	return health.Check(c.ctx, health.Config{Client: c.client, Timeout: c.timeout / 3, SkipGroups: skipGroups})
}

func (c *invocation) printStatus(report health.Report, failOn health.Severity) error {
	status := statusJSON{ClusterInfo: report.Cluster, Problems: append([]health.Problem{}, report.Problems...), Tolerance: report.Tolerance, Backups: report.Backups}
	status.ACLs = c.aclStatus()
	for _, b := range report.Brokers {
		status.BrokerStates = append(status.BrokerStates, newBrokerState(b))
	}
	if resize, err := c.client.ResizeStatus(c.ctx); err != nil {
		c.Warn("%v", err)
	} else if resize.Running {
		status.Resize = &resize
	}
	table := status.writeScriptTable
	if c.printsForPerson() {
		table = func(row func(...any)) { status.writeReport(triage.Problems(report), row) }
	}
	if err := c.PrintJSONOrTable(status, table); err != nil {
		return err
	}
	failed := slices.ContainsFunc(status.Problems, func(p health.Problem) bool { return p.Severity >= failOn })
	var lines []string
	if !c.printsForPerson() {
		lines = status.findings()
	}
	if c.brokerDir != "" && slices.ContainsFunc(status.Problems, func(p health.Problem) bool { return strings.Contains(p.Remedy, "`samsa ") }) {
		lines = append(lines, fmt.Sprintf("to connect, the commands above need -dir %s too", cli.QuoteForShell(c.brokerDir)))
	}
	// A replica that is being added is no health problem, but scripts rely on exit code 3 to wait for it.
	if n := len(status.UnderReplicated); !failed && n > 0 && failOn <= health.Degraded {
		failed, lines = true, append(lines, fmt.Sprintf("partitions whose new replicas are not in sync yet: %d", n))
	}
	if failed {
		return cli.ProblemFoundError(strings.Join(lines, "\n"))
	}
	for _, line := range lines {
		fmt.Fprintln(c.Err, "samsa:", cli.EscapeText(cli.ReferToCommands(line)))
	}
	return nil
}

// writeScriptTable writes the table that scripts parse. Its columns must not change.
func (s statusJSON) writeScriptTable(row func(...any)) {
	row("BROKER", "ADDRESS", "STATE", "LEADS", "REPLICAS")
	for _, b := range s.Brokers {
		row(b.ID, b.Addr, formatBrokerState(b, s.Controller), b.Leading, b.Replicas)
	}
}

// findings returns the lines that go to standard error beside the output for scripts. There are none
// while all is well, because cron and similar programs report any output.
func (s statusJSON) findings() (lines []string) {
	for _, p := range s.Problems {
		lines = append(lines, fmt.Sprintf("%v: %v", p.Severity, p))
	}
	if s.Resize != nil {
		lines = append(append(lines, formatResizeProgress(*s.Resize)), s.Resize.Waiting...)
	}
	if len(lines) > 0 {
		lines = append(lines, s.formatTolerance())
	}
	return lines
}

// writeReport writes the whole status for a person. It begins with the problems if a handler is failing,
// because the brokers then look healthy.
func (s statusJSON) writeReport(problems []triage.Problem, row func(...any)) {
	if slices.ContainsFunc(problems, triage.Problem.IsFailing) {
		writeProblems(problems, row)
		row()
		s.writeCluster(row)
		return
	}
	s.writeCluster(row)
	row()
	if len(problems) == 0 {
		row("No problems.")
	}
	writeProblems(problems, row)
}

// writeCluster writes the brokers, the tolerance, the backups and the resize for a person.
func (s statusJSON) writeCluster(row func(...any)) {
	row("BROKER", "ADDRESS", "STATE", "LEADS", "REPLICAS", "VOTE", "DISK")
	for i, b := range s.Brokers {
		state := formatBrokerState(b, s.Controller)
		if s.BrokerStates[i].Drained {
			state += ", drained"
		}
		row(b.ID, b.Addr, state, b.Leading, b.Replicas, s.BrokerStates[i].Vote, s.BrokerStates[i].formatDisk())
	}
	row()
	row(s.formatTolerance())
	row(fmt.Sprintf("Disks that may be lost without losing records: %d. %s", s.Tolerance.Disks, s.Tolerance.DisksReason))
	if s.ACLs != "" {
		row("ACLs are " + s.ACLs + ".")
	}
	for _, b := range s.Backups {
		row(formatBackupStatus(b))
	}
	if s.Resize != nil {
		row()
		row(formatResizeProgress(*s.Resize))
		for _, obstacle := range s.Resize.Waiting {
			row("  waiting: " + cli.ReferToCommands(obstacle))
		}
	}
}

func (s statusJSON) formatTolerance() string {
	return fmt.Sprintf("Brokers that may fail now: %d. %s", s.Tolerance.Brokers, s.Tolerance.Reason)
}

func formatBackupStatus(b health.Backup) string {
	state := "no complete point yet"
	if b.Complete {
		state = fmt.Sprintf("point %d, up to date %v ago", b.Point, b.Age.Round(time.Second))
	}
	if b.Error != "" && !b.Stale { // otherwise the problem has the error
		state += ". Last error: " + strings.TrimSuffix(b.Error, ".")
	}
	return fmt.Sprintf("Backup to %s: %s.", b.Archive, state)
}

func (s brokerState) formatDisk() string {
	if s.DiskFree < 0 && s.InMemory {
		return "in memory"
	} else if s.DiskFree < 0 {
		return "unknown"
	}
	text := textfmt.Size(s.DiskFree) + " free"
	if s.DiskTotal > 0 {
		text += " of " + textfmt.Size(s.DiskTotal)
	}
	if s.InMemory {
		text += " in memory"
	}
	return text
}

func isLive(b samsa.BrokerInfo) bool { return !b.Fenced && !b.Silent }

// formatBrokerState returns the STATE column of a broker.
func formatBrokerState(b samsa.BrokerInfo, controller samsa.BrokerID) string {
	words := []string{"live"}
	if !isLive(b) {
		words[0] = "away"
	}
	for _, s := range []struct {
		so   bool
		word string
	}{{b.ID == controller, "controller"}, {b.Stopping, "stopping"}, {b.Full, "disk full"}, {b.VoterOnly, "voter only"}} {
		if s.so {
			words = append(words, s.word)
		}
	}
	return strings.Join(words, ", ")
}

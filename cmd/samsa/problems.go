package main

import (
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/service/health"
)

// writeProblems writes problems with their remedies for a person.
func writeProblems(problems []triage.Problem, row func(...any)) {
	for _, p := range problems {
		label := strings.ToUpper(p.Label())
		if p.IsFailing() {
			row(label, p.Headline())
			label = ""
		}
		row(label, cli.ReferToCommands(p.Message))
		row("", p.Remedy)
	}
}

// printFailingHandlers begins a person's view of some groups with their failing handlers, after the critical
// problems that may be the cause. It prints nothing if none of their handlers is failing.
func (c *invocation) printFailingHandlers(report health.Report, groups ...string) error {
	isShown := memberOf(groups)
	problems := triage.Select(report, func(p triage.Problem) bool {
		return p.IsUrgent() && (!p.IsFailing() || isShown(p.Group))
	})
	if !slices.ContainsFunc(problems, triage.Problem.IsFailing) {
		return nil
	}
	return c.PrintJSONOrTable(nil, func(row func(...any)) {
		writeProblems(problems, row)
		row()
	})
}

package triage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/service/health"
)

func TestFailingHandlersRankRightAfterCriticalProblems(t *testing.T) {
	problem := func(kind health.Kind, group string) health.Problem {
		return health.Problem{Kind: kind, Severity: kind.Severity(), Group: group}
	}
	report := health.Report{
		Problems: []health.Problem{
			problem(health.Offline, ""),
			problem(health.UnderReplicated, ""),
			problem(health.DeadLetters, "audit"),
			problem(health.DeadLetters, "crm"),
			problem(health.DeadLetters, "tax"),
			problem(health.FailingHandler, "blip"),
			problem(health.FailingHandler, "crm"),
		},
		Groups: []health.Group{
			{Name: "audit"},
			{Name: "blip"},
			{Name: "crm", FailingFor: 150 * time.Second},
			{Name: "tax", FailingFor: 70 * time.Minute},
		},
	}
	var got [][]string
	for _, p := range Problems(report) {
		got = append(got, []string{p.Label(), string(p.Kind), p.Group, p.Headline()})
	}
	require.Equal(t, [][]string{
		{"critical", "offline", "", ""},
		{"failing", "dead_letters", "tax", "A handler of group tax has failed on every record for 1h10m."},
		{"failing", "failing_handler", "crm", "A handler of group crm has failed on every record for 2m."},
		{"degraded", "under_replicated", "", ""},
		{"warning", "dead_letters", "audit", ""},
		{"warning", "dead_letters", "crm", ""},
		{"advice", "failing_handler", "blip", ""},
	}, got)
	require.Equal(t, map[string]State{"blip": Retrying, "crm": Failing, "tax": Failing}, States(report))
}

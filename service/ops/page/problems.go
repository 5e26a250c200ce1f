package page

import (
	"slices"
	"strings"

	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/health"
)

const (
	maxProblemsShown   = 6 // besides their causes; the rest are collapsed
	maxProblemsListed  = 100
	maxTopicsInProblem = 5 // links per problem
)

// A tone is the CSS class that colors a state. The zero value is neutral.
type tone string

const (
	toneGood tone = "good"
	toneWarn tone = "warn"
	toneBad  tone = "bad"
)

// A badge is a state in a few words.
type badge struct {
	Text string
	Tone tone
}

func severityTone(s health.Severity) tone {
	switch {
	case s >= health.Degraded:
		return toneBad
	case s == health.Warning:
		return toneWarn
	}
	return ""
}

// A problemList is the data of the "problems" template.
type problemList struct {
	Total            int
	Shown, Collapsed []problemRow // most urgent first
	Omitted          int
}

type problemRow struct {
	health.Problem
	Badge       badge
	Headline    string // usually Message up to and including its first colon
	Details     string // the rest of Message
	RemedyParts []remedyPart
	Topics      []string // the first few of the application's topics in Partitions
}

// A remedyPart is text, followed by a command unless it ends the remedy.
type remedyPart struct{ Text, Command string }

// newProblemList returns the problems for which keep returns true, and their causes.
func newProblemList(s *snapshot, keep func(health.Problem) bool) problemList {
	var l problemList
	ranked := 0 // excludes promoted causes, so that they cannot push a worse problem out of view
	for _, p := range triage.Select(s.Report, func(p triage.Problem) bool { return keep(p.Problem) }) {
		l.Total++
		switch {
		case ranked < maxProblemsShown:
			l.Shown = append(l.Shown, newProblemRow(s, p))
		case l.Total <= maxProblemsListed:
			l.Collapsed = append(l.Collapsed, newProblemRow(s, p))
		default:
			l.Omitted++
		}
		if !p.IsPromoted {
			ranked++
		}
	}
	return l
}

// splitMessage divides a message after its first colon.
func splitMessage(message string) (headline, details string) {
	headline, details, _ = strings.Cut(message, ": ")
	if before, quoted, ok := strings.Cut(message, ` "`); ok && strings.Count(headline, `"`) == 1 { // the colon is part of a quoted error
		headline, details = before, `"`+quoted
	}
	if details != "" {
		headline += ":"
	}
	return headline, details
}

func newProblemRow(s *snapshot, p triage.Problem) problemRow {
	row := problemRow{Problem: p.Problem, Badge: badge{p.Label(), severityTone(p.Severity)}}
	if p.IsFailing() {
		row.Badge.Tone = toneBad
		row.Headline, row.Details = p.Headline(), p.Message
	} else {
		row.Headline, row.Details = splitMessage(p.Message)
	}
	for rest := p.Remedy; rest != ""; {
		var part remedyPart
		part.Text, rest, _ = strings.Cut(rest, "`")
		part.Command, rest, _ = strings.Cut(rest, "`")
		row.RemedyParts = append(row.RemedyParts, part)
	}
	for _, tp := range p.Partitions {
		if len(row.Topics) == maxTopicsInProblem {
			break
		}
		t, ok := s.topic(tp.Topic)
		if ok && !t.Internal && t.Role == topics.Application && !slices.Contains(row.Topics, tp.Topic) {
			row.Topics = append(row.Topics, tp.Topic)
		}
	}
	return row
}

// A topicProblem labels a topic in the table. Hint is the label's tooltip.
type topicProblem struct {
	Badge    badge
	Hint     string
	severity health.Severity
}

func (p topicProblem) orWorse(other topicProblem) topicProblem {
	if other.severity > p.severity {
		return other
	}
	return p
}

// topicProblemLabels names the kinds of problems that concern a topic itself, and not its consumers.
var topicProblemLabels = map[health.Kind]struct{ text, hint string }{
	health.Offline:             {"offline", "No leader. Start the brokers of the affected partitions."},
	health.BelowMinISR:         {"writes fail", "Fewer than MinISR replicas are in sync."},
	health.LeaderCutOff:        {"writes wait", "Too few replicas can fetch from the leader."},
	health.UnfinishedRestore:   {"restoring", "Clients wait until the restore from a backup has finished."},
	health.Damaged:             {"damaged", "A replica is corrupt."},
	health.UnderReplicated:     {"under-replicated", "A replica is missing records, or its broker is down. This is not consumer lag."},
	health.BlockingTransaction: {"readers wait", "An unfinished transaction holds back the newest records."},
	health.PausedState:         {"state paused", "The handlers cannot use their state."},
	health.OverdueJobs:         {"jobs overdue", "Jobs are due, and do not reach the topic."},
	health.SingleReplica:       {"one replica", "The loss of one disk would lose records."},
}

// worstTopicProblems returns the worst problem of each topic that has one. problems is sorted worst
// first.
func worstTopicProblems(problems []health.Problem) map[string]topicProblem {
	worst := make(map[string]topicProblem)
	for _, p := range slices.Backward(problems) {
		if label, ok := topicProblemLabels[p.Kind]; ok {
			problem := topicProblem{badge{label.text, severityTone(p.Severity)}, label.hint, p.Severity}
			worst[p.Topic] = problem
			for _, tp := range p.Partitions {
				worst[tp.Topic] = problem
			}
		}
	}
	return worst
}

// Package triage arranges a health report for a person, on the page or on a terminal.
//
// A severity describes the cluster, and scripts and alerts depend on it. A handler that fails on every record
// is only advice there, although its application does not work. For a person it ranks below nothing but the
// critical problems, which may be its cause. Likewise, a broker that is down is only a warning, but a person
// needs to see it before the worse problems that it causes.
package triage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/service/health"
)

// A State describes the failures of a group's handlers in a word. It is empty if there are none.
type State string

// These are the states.
const (
	Retrying State = "retrying" // some records await another attempt
	Failing  State = "failing"  // see health.Group.FailingFor
)

// IsRetry reports whether problems of a kind concern records that await another attempt. Their messages may
// quote a handler's error.
func IsRetry(kind health.Kind) bool {
	return kind == health.FailingHandler || kind == health.RetryingGroup || kind == health.WaitingRecords
}

// States returns the state of each group that has one.
func States(r health.Report) map[string]State {
	states := make(map[string]State)
	for _, p := range r.Problems {
		if IsRetry(p.Kind) {
			states[p.Group] = Retrying
		}
	}
	for _, g := range r.Groups {
		if g.FailingFor > 0 {
			states[g.Name] = Failing
		}
	}
	return states
}

// A Problem is a problem as a person sees it.
type Problem struct {
	health.Problem
	FailingFor time.Duration // positive if the problem describes a handler that is [Failing]
	IsPromoted bool          // the problem is listed here because it causes a later one
}

// IsFailing reports whether the problem describes a handler that is [Failing].
func (p Problem) IsFailing() bool { return p.FailingFor > 0 }

// IsUrgent reports whether the problem is critical, or describes a handler that is [Failing].
func (p Problem) IsUrgent() bool { return p.rank() < rankOther }

// Label returns the word that introduces the problem.
func (p Problem) Label() string {
	if p.IsFailing() {
		return string(Failing)
	}
	return p.Severity.String()
}

// Headline returns the sentence that precedes the message of a failing handler, and "" for any other problem.
func (p Problem) Headline() string {
	if !p.IsFailing() {
		return ""
	}
	age := strings.TrimSuffix(p.FailingFor.Truncate(time.Minute).String(), "0s")
	return fmt.Sprintf("A handler of group %s has failed on every record for %s.", p.Group, age)
}

const (
	rankCritical = iota
	rankFailing
	rankOther
)

func (p Problem) rank() int {
	switch {
	case p.Severity >= health.Critical:
		return rankCritical
	case p.IsFailing():
		return rankFailing
	}
	return rankOther
}

// Problems returns all problems of a report, in the order of [Select].
func Problems(r health.Report) []Problem {
	return Select(r, func(Problem) bool { return true })
}

// byUrgency returns the problems of a report: the critical ones, then one for each failing handler, and then the
// rest in their own order. A failing handler is described by its retries, or else by its dead letters.
func byUrgency(r health.Report) []Problem {
	unexplained := make(map[string]time.Duration)
	for _, g := range r.Groups {
		unexplained[g.Name] = g.FailingFor
	}
	all := make([]Problem, len(r.Problems))
	for i, p := range r.Problems {
		all[i].Problem = p
		if IsRetry(p.Kind) {
			all[i].FailingFor = unexplained[p.Group]
			delete(unexplained, p.Group)
		}
	}
	for i, p := range r.Problems {
		if p.Kind == health.DeadLetters {
			all[i].FailingFor = unexplained[p.Group]
			delete(unexplained, p.Group)
		}
	}
	slices.SortStableFunc(all, func(a, b Problem) int { return cmp.Compare(a.rank(), b.rank()) })
	return all
}

package deploy

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/samsalog/samsa/partition/topics"
)

// A Change relates a name to its predecessor, which may have had another name or kind. The caller sets
// the facts that it has checked, and the fields of Former that it knows.
type Change struct {
	Former, Current Descriptor

	Claim    Claim
	Progress Progress
	Topics   []string // the inputs to which Progress applies
	Skips    bool     // a reset of Current has passed records that Former has not finished
	Rollback bool     // Former has another name, which Current does not declare

	Running     bool // Former has members
	JustStopped bool // Former may be about to start again

	Work  Work   // that Former has not finished
	Group string // has the Work, or the progress that is Renamed or Lost
}

// A Claim relates the claim on a state to a change.
type Claim uint8

// The claims. Zero means that there is no conflict.
const (
	SameState  Claim = iota + 1 // Former has claimed the state of Current
	OtherState                  // Former has claimed another state, and has handled no record
	NewState                    // Former has handled records with another state
)

// Progress says which side has the positions in the inputs.
type Progress uint8

// The kinds of progress. Zero means that only Current has any.
const (
	Superseded Progress = iota + 1 // both have, and those of Current are at least as far
	Rewound                        // both have, and those of Current were reset to earlier records
	Overtaken                      // both have, and Former has passed those of Current
	WithFormer                     // only Former has
	Elsewhere                      // Former has passed them on to a process
	Renamed                        // Former has passed them on to another name
	Lost                           // the group that had them is gone
)

// Moves reports whether Current needs the positions of Former.
func (p Progress) Moves() bool { return p == Overtaken || p == WithFormer }

// Work is a class of work that the positions in the inputs do not reflect.
type Work string

// The classes of work.
const (
	DeadLetters Work = "dead letters"
	Jobs        Work = "unfinished jobs"
	Inbox       Work = "unfinished records"
	Timers      Work = "pending timers"
	HeldRecords Work = "a pause"
)

// An Action is what the current build does about a change.
type Action uint8

// The actions.
const (
	Warn  Action = iota + 1 // it continues
	Wait                    // it stays out of its group until the deploy has finished
	Pause                   // it stays out of its group until an operator has applied the remedy
)

// A Verdict is the result of one rule.
type Verdict struct {
	Rule            string
	Action          Action
	Problem, Remedy string
}

func (v *Verdict) Error() string { return v.Problem + "; " + v.Remedy }

// Check returns the first *[Verdict] that keeps the current build from running, or nil.
func (c Change) Check() error {
	for _, r := range rules {
		if r.action != Warn && r.applies(c) {
			return c.verdict(r)
		}
	}
	return nil
}

// Warnings returns the verdicts to log if the current build runs.
func (c Change) Warnings() (all []*Verdict) {
	for _, r := range rules {
		if r.action == Warn && r.applies(c) {
			all = append(all, c.verdict(r))
		}
	}
	return all
}

// Rules returns the names of all rules, so that a test can cover each.
func Rules() (names []string) {
	for _, r := range rules {
		names = append(names, r.name)
	}
	return names
}

func (c Change) verdict(r rule) *Verdict {
	text := strings.NewReplacer(
		"{name}", c.Current.Name,
		"{kind}", string(c.Current.Kind),
		"{state}", c.Current.State,
		"{owner}", topics.StateOwnerTopic(c.Current.State),
		"{progress group}", c.Current.ProgressGroup(),
		"{input group}", topics.InputGroup(c.Current.Name),
		"{timer group}", topics.TimerGroup(c.Current.Name),
		"{start over}", StartOver(c.Current),
		"{former}", c.Former.Name,
		"{former kind}", string(c.Former.Kind),
		"{former state}", c.Former.State,
		"{former owner}", topics.StateOwnerTopic(c.Former.State),
		"{removed inputs}", strings.Join(c.removedInputs(), " "),
		"{topics}", strings.Join(c.Topics, " "),
		"{work}", string(c.Work),
		"{group}", c.Group,
	)
	return &Verdict{Rule: r.name, Action: r.action, Problem: text.Replace(r.problem), Remedy: text.Replace(r.remedy)}
}

func (c Change) isRename() bool { return c.Former.Name != c.Current.Name }

func (c Change) involvesProcess() bool { return c.Former.Kind == Process || c.Current.Kind == Process }

func (c Change) leavesState() bool { return c.Former.State != "" && c.Former.State != c.Current.State }

// hasSuccessorState is false for another kind, which could not have used the former state.
func (c Change) hasSuccessorState() bool {
	return c.Current.State != "" && c.Current.Kind == c.Former.Kind
}

func (c Change) removedInputs() []string { return Uncovered(c.Former.Inputs, c.Current.Inputs) }

// StartOver returns the remedy for a process without its values. A reset of its group would not do,
// because its inbox is trimmed.
func StartOver(d Descriptor) string {
	inbox := topics.InboxTopic(d.Name)
	inputs := topics.InputGroup(d.Name)
	stale := []string{ // the records of dead letters would be applied twice
		inbox, topics.TimerTopic(d.Name), d.State, topics.StateOwnerTopic(d.State), topics.ForwardTopic(d.Name, inbox),
		topics.DeadLetterTopic(d.Name), topics.RequeueTopic(d.Name), topics.DeadLetterTopic(inputs), topics.RequeueTopic(inputs),
	}
	return fmt.Sprintf("restore the whole service from a backup, or start over from the records that the inputs still have, "+
		"which repeats the output: stop process %q, and delete the groups %[1]q, %q and %q, and the topics %s",
		d.Name, inputs, topics.TimerGroup(d.Name), strings.Join(stale, " "))
}

// LogWarnings logs the result of [Change.Warnings].
func (c Change) LogWarnings(logger *slog.Logger) {
	for _, v := range c.Warnings() {
		logger.Warn("deploy has changed a group", "group", c.Current.Name, "change", v.Rule, "effect", v.Problem, "remedy", v.Remedy)
	}
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/textfmt"
	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/service/jobs"
)

const (
	maxJobsPerRequest = 1000
	maxJobCellRunes   = 60 // of a key, value or error in the table

	scheduledRefPrefix = "scheduled:" // of a job that was listed before it entered its topic
)

// jobJSON is the JSON form of a job. The embedded record has the same fields as in the output of "consume".
type jobJSON struct {
	Ref   string
	ID    jsonBytes `json:",omitempty"`
	State jobs.State
	jsonRecord
	Attempts           int
	Error              string    `json:",omitempty"`
	Due, Started, Died time.Time `json:",omitzero"`
	Member, Host       string    `json:",omitempty"`
	Name               string
}

// A stateFlag is the value of -state.
type stateFlag jobs.State

func (s stateFlag) String() string { return string(s) }

func listJobs(f *flagSet) func(*invocation) error {
	var q jobs.Query
	defineEnumFlag(f, (*stateFlag)(&q.State), "state", "show only jobs in this `state`",
		stateFlag(jobs.Running), stateFlag(jobs.Retrying), stateFlag(jobs.Waiting), stateFlag(jobs.Scheduled), stateFlag(jobs.Dead))
	f.StringVar(&q.Topic, "topic", "", "show only jobs of this `topic`")
	f.StringVar(&q.ID, "id", "", "show only jobs that were sent with this `ID`")
	limit := f.Int("n", 20, "show this `number` of jobs; 0 means all")
	return func(c *invocation) error {
		if *limit < 0 {
			return cli.UsageError("-n is negative; give a number of jobs, or 0 for all")
		}
		if isFlagSet(f, "id") && q.ID == "" { // an unset variable of a script must not select all jobs
			return cli.UsageError("-id is empty; give the ID with which the job was sent")
		}
		if q.Topic != "" {
			if _, err := c.findTopic(q.Topic); err != nil {
				return err
			}
		}
		info, err := c.groupInfo(c.args[0])
		if err != nil {
			return err
		}
		return c.printJobs(info, q, cmp.Or(*limit, math.MaxInt))
	}
}

// printJobs prints page by page, so that neither its memory nor -timeout limits the number of jobs.
func (c *invocation) printJobs(group samsa.GroupInfo, q jobs.Query, limit int) error {
	hosts := make(map[string]string)
	for _, m := range group.Members {
		hosts[m.ID] = m.Host
	}
	var incomplete error
	printed := 0
	for more := true; more; more = q.After != "" && printed < limit {
		c.resetTimeout()
		q.Limit = min(limit-printed, maxJobsPerRequest)
		page, err := jobs.List(c.ctx, c.client, group.Name, q)
		if err != nil {
			return c.explainJobError(err)
		}
		if err := c.printJobPage(page.Jobs, hosts, printed == 0); err != nil {
			return err
		}
		if len(page.Incomplete) > 0 {
			incomplete = cli.ProblemFoundError("the list may be incomplete: " + strings.Join(page.Incomplete, "; "))
		}
		printed, q.After = printed+len(page.Jobs), page.Next
	}
	if printed == 0 && incomplete == nil {
		c.PrintInfo("group %s has no such jobs", group.Name)
	}
	if q.After != "" && c.printsForPerson() {
		c.PrintInfo("there are more jobs; raise -n, or choose a -state")
	}
	return incomplete
}

func (c *invocation) printJobPage(page []jobs.Job, hosts map[string]string, isFirst bool) error {
	if c.JSON {
		for _, j := range page {
			out := jobJSON{j.Ref, jsonBytes(j.ID), j.State, toJSONRecord(j.Record), j.Attempts, j.Error, j.Due, j.Started, j.Died, j.Member, hosts[j.Member], j.Name}
			if err := c.PrintJSONOrTable(out, nil); err != nil {
				return err
			}
		}
		return nil
	}
	return c.PrintJSONOrTable(nil, func(row func(...any)) {
		if isFirst && len(page) > 0 {
			row("JOB", "ID", "STATE", "ATTEMPTS", "DUE", "HOST", "KEY", "VALUE", "ERROR")
		}
		for _, j := range page {
			due := "-"
			if !j.Due.IsZero() {
				due = j.Due.Local().Format(time.DateTime)
			}
			name := j.Ref // a script may keep it for long, and a recreated topic has the same names
			if c.printsForPerson() {
				name = j.Name
			}
			row(name, jobCell(j.ID), j.State, j.Attempts, due, jobCell(hosts[j.Member]), jobCell(string(j.Record.Key)), jobCell(string(j.Record.Value)), jobCell(j.Error))
		}
	})
}

func jobCell(text string) string {
	if start := fmt.Sprintf("%.*s", maxJobCellRunes, text); len(start) < len(text) {
		return start + "…"
	}
	return cmp.Or(text, "-")
}

// A jobChange is the difference between "job run" and "job cancel".
type jobChange struct {
	apply                 func(ctx context.Context, client *samsa.Client, group, ref string) (inTime bool, err error)
	verb, inTime, tooLate string
}

// jobChangeJSON is the JSON form of the result for one job.
type jobChangeJSON struct {
	Ref     string
	InTime  bool
	Unknown bool `json:",omitempty"`
}

var (
	runJobs    = jobChange{jobs.RunNow, "run", "is due now", "is already running"}
	cancelJobs = jobChange{jobs.Cancel, "cancel", "is canceled", "had already started; it will not be retried, but may have had effects"}
)

func (change jobChange) defineFlags(f *flagSet) func(*invocation) error {
	id := f.String("id", "", "take the jobs that were sent with this `ID`")
	topic := f.String("topic", "", "with -id, take only the jobs of this `topic` (default all topics of the group)")
	return func(c *invocation) error {
		group, refs := c.args[0], c.args[1:]
		labels := refs
		switch {
		case (*id != "") == (len(refs) > 0):
			return cli.UsageError("which jobs? Name them as in the first column of samsa job list, or give -id")
		case *id != "":
			refs, labels = []string{jobs.ByID(*topic, *id)}, []string{strconv.Quote(*id)}
		case *topic != "":
			return cli.UsageError("-topic needs -id")
		}
		if *topic != "" {
			if _, err := c.findTopic(*topic); err != nil {
				return err
			}
		}
		if err := c.confirm("%s %s of group %s (for all groups, if a job has not entered its topic)", change.verb, strings.Join(labels, ", "), group); err != nil {
			return err
		}
		return change.applyToAll(c, group, refs, labels)
	}
}

// applyToAll calls each job by its element of labels.
func (change jobChange) applyToAll(c *invocation, group string, refs, labels []string) error {
	late, unknown := 0, 0
	for i, ref := range refs {
		c.resetTimeout()
		inTime, err := change.apply(c.contextWithJobWarnings(), c.client, group, ref)
		result, outcome := jobChangeJSON{ref, inTime, errors.Is(err, jobs.ErrUnknownJob)}, change.inTime
		switch err = c.wrapChangeError(c.explainJobError(err)); {
		case result.Unknown:
			outcome, unknown = "is not among the group's unfinished jobs; nothing has changed", unknown+1
		case err != nil && i > 0:
			return fmt.Errorf("after %d of %d jobs: %w", i, len(refs), err)
		case err != nil:
			return err
		case !inTime && strings.HasPrefix(ref, scheduledRefPrefix):
			outcome, late = "has already entered its topic; nothing has changed, so list it again or give -id", late+1
		case !inTime:
			outcome, late = change.tooLate, late+1
		}
		if err := c.PrintResult(result, "job %s %s", labels[i], outcome); err != nil {
			return err
		}
	}
	var problems []string
	if late > 0 {
		problems = append(problems, fmt.Sprintf("too late to %s %s", change.verb, textfmt.Plural(late, "job")))
	}
	if unknown > 0 {
		problems = append(problems, textfmt.Plural(unknown, "job")+" not found; samsa job list shows the unfinished ones")
	}
	if len(problems) > 0 {
		return cli.ProblemFoundError(strings.Join(problems, "; "))
	}
	return nil
}

// contextWithJobWarnings prints that an ID stays in use, which the command's client would not log.
func (c *invocation) contextWithJobWarnings() context.Context {
	return callback.WithLogger(c.ctx, slog.New(slog.NewTextHandler(c.Err, nil)))
}

func (c *invocation) explainJobError(err error) error {
	switch {
	case errors.Is(err, samsa.ErrUnknownGroup):
		return unknownGroupError(c.args[0])
	case errors.Is(err, jobs.ErrInvalid):
		return cli.UsageError(err.Error())
	}
	return err
}

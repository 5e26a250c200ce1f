package page

import (
	"context"
	"errors"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/jobs"
)

var errJobActionsDisabled = forbiddenError{errors.New("This page does not run or cancel jobs. Its program must set Allow and EnableJobActions in page.Config.")}

// jobOutcomes has the messages that follow an action. The URL carries only their keys, so that a link
// cannot put text on the page.
var jobOutcomes = map[string]badge{
	"unknown-job":            {"Nothing has changed: the job has already finished, or been canceled or sent back.", toneWarn},
	"run-job":                {"The job is due now. It runs as soon as its key and a worker are free.", toneGood},
	"run-job-late":           {"Too late: the job is already running.", toneWarn},
	"run-job-shared":         {"The job is due now, for all groups of its topic.", toneGood},
	"run-job-shared-late":    {"Too late: the job had already entered its topic.", toneWarn},
	"cancel-job":             {"The job was canceled in time.", toneGood},
	"cancel-job-late":        {"Too late: the job had already started. It will not be retried, but may have had effects.", toneWarn},
	"cancel-job-shared":      {"The job was canceled in time, for all groups of its topic.", toneGood},
	"cancel-job-shared-late": {"Too late: the job had already entered its topic. If it is still listed, you can cancel it for this group.", toneWarn},
}

func (p *server) canChangeJobs() bool { return p.EnableJobActions && p.Allow != nil }

// sealJob returns the token from which identifyJob sets the Topic and the Job of an [Action].
func sealJob(sealer tokenSealer, job jobs.Job) string {
	sharedTopic := ""
	if job.Record.Offset < 0 {
		sharedTopic = job.Record.Topic
	}
	return sealer.seal(jobToken, sharedTopic+" "+job.Ref)
}

func (p *server) identifyJob(ctx context.Context, a *Action, token string) error {
	if !p.EnableJobActions {
		return errJobActionsDisabled
	}
	sealer, err := p.tokenSealer(ctx, a.Group)
	if err != nil {
		return err
	}
	text, err := sealer.open(jobToken, token)
	a.Topic, a.Job, _ = strings.Cut(text, " ")
	return err
}

// changeJob runs or cancels a job. It returns the query of the list that the visitor came from, with
// the outcome.
func (p *server) changeJob(ctx context.Context, a Action, from query) (next query, err error) {
	change := jobs.RunNow
	if a.Kind == CancelJob {
		change = jobs.Cancel
	}
	ctx, kept := scheduler.ObserveKeptIDs(ctx)
	inTime, err := change(ctx, p.Client, a.Group, a.Job)
	switch {
	case errors.Is(err, samsa.ErrOutcomeUnknown), err != nil && ctx.Err() != nil:
		return nil, errors.New("The request was not confirmed in time, and may have taken effect. Look at the job again.")
	case err != nil && !errors.Is(err, jobs.ErrUnknownJob):
		return nil, p.hideJobError(err)
	}
	outcome := string(a.Kind)
	if a.Topic != "" {
		outcome += "-shared"
	}
	if err != nil {
		outcome = "unknown-job"
	} else if !inTime {
		outcome += "-late"
	}
	next = query{"jobs": {a.Group}, "outcome": {outcome}}
	if kept.Load() {
		next.Set(keptIDsParam, "1")
	}
	for _, param := range []string{"state", "id", "after"} {
		if value := from.Get(param); value != "" {
			next.Set(param, value)
		}
	}
	return next, nil
}

// invalidateJobs discards the lists and counts that an action may have changed.
func (p *server) invalidateJobs(a Action) {
	affected := func(group string) bool { return group == a.Group || a.Job != "" && a.Topic != "" }
	p.jobCounts.invalidate(affected)
	p.jobLists.invalidate(func(q jobQuery) bool { return affected(q.Group) })
}

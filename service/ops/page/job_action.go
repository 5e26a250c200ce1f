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

// changeJob runs or cancels a job.
func (p *server) changeJob(ctx context.Context, a Action) (outcome, error) {
	change := jobs.RunNow
	if a.Kind == CancelJob {
		change = jobs.Cancel
	}
	ctx, kept := scheduler.ObserveKeptIDs(ctx)
	inTime, err := change(ctx, p.Client, a.Group, a.Job)
	switch {
	case errors.Is(err, samsa.ErrOutcomeUnknown), err != nil && ctx.Err() != nil:
		return outcome{}, errors.New("no response in time") // the text of err may name the job
	case errors.Is(err, jobs.ErrUnknownJob):
		return outcome{Code: "unknown-job"}, nil
	case err != nil:
		return outcome{}, p.hideJobError(err)
	}
	o := outcome{Code: string(a.Kind), KeptIDs: kept.Load()}
	if a.Topic != "" {
		o.Code += "-shared"
	}
	if !inTime {
		o.Code += "-late"
	}
	return o, nil
}

// invalidateJobs discards the lists and counts that an action may have changed.
func (p *server) invalidateJobs(a Action) {
	affected := func(group string) bool { return group == a.Group || a.Job != "" && a.Topic != "" }
	p.jobCounts.invalidate(affected)
	p.jobLists.invalidate(func(q jobQuery) bool { return affected(q.Group) })
}

package page

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cli/triage"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/jobs"
)

// This file hides records unless [Config.ShowRecords] is set. Contents are removed before
// they reach a template, so that a template cannot reveal them.

var errHidden = forbiddenError{errors.New("This page hides the contents of records.")}

// unlessHidden guards a route that exists to show records. It does not run at all while they are
// hidden, because even the number of a search's results would reveal their contents.
func unlessHidden(serve routeHandler) routeHandler {
	return func(p *server, ctx context.Context, w http.ResponseWriter, r *http.Request) {
		if !p.ShowRecords {
			p.render(w, r, view{TemplateName: "hidden", Title: "Records are hidden", Topic: r.URL.Query().Get("topic")}, errHidden)
			return
		}
		serve(p, ctx, w, r)
	}
}

// withoutContents returns the position and the time of a record.
func withoutContents(rec samsa.Record) samsa.Record {
	return samsa.Record{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset, Time: rec.Time}
}

// hideHandlerErrors replaces the messages that quote a handler's error. It keeps no part of them,
// because their wording may change.
func hideHandlerErrors(problems []health.Problem) {
	for i, p := range problems {
		if !triage.IsRetry(p.Kind) {
			continue
		}
		problems[i].Message = fmt.Sprintf("The handlers of group %s are retrying records.", p.Group)
		if p.Kind == health.WaitingRecords {
			problems[i].Message += " Those will become dead letters unless an outage or a deploy ends."
		}
		problems[i].Remedy = "This page hides their errors. Find them in the program's log, or with `samsa status`."
	}
}

// hideJobContents leaves the references and the cursor to a [tokenSealer].
func hideJobContents(found *jobs.Page) {
	for i := range found.Jobs {
		job := &found.Jobs[i]
		job.ID, job.Error, job.Record = "", "", withoutContents(job.Record)
		if job.Record.Offset < 0 { // its name has the ID
			job.Name = job.Record.Topic
		}
	}
	if len(found.Incomplete) > 0 {
		found.Incomplete = []string{"samsa job list shows the reason"}
	}
}

// hideJobError reduces an error of package jobs to its cause, because its text may name a job.
func (p *server) hideJobError(err error) error {
	if p.ShowRecords {
		return err
	}
	const message = "The request failed, and this page hides the details, which the samsa job commands show"
	for _, cause := range []error{jobs.ErrNoHandler, jobs.ErrInvalid, samsa.ErrDenied, samsa.ErrUnsupported, samsa.ErrUnknownGroup, context.DeadlineExceeded} {
		if errors.Is(err, cause) {
			return fmt.Errorf("%s: %w", message, cause)
		}
	}
	return errors.New(message + ".")
}

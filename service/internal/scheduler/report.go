package scheduler

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

type reporterKey struct{}

// A Reporter builds the commands with which a group's handlers report the ends of a topic's jobs. A nil Reporter
// reports nothing.
type Reporter struct{ names names }

// WithReporter returns the context for the handlers of the group that a topic's claims name.
func WithReporter(ctx context.Context, topic string) context.Context {
	return context.WithValue(ctx, reporterKey{}, &Reporter{namesOf(topic)})
}

// ReporterOf returns the reporter of [WithReporter], or nil.
func ReporterOf(ctx context.Context) *Reporter {
	r, _ := ctx.Value(reporterKey{}).(*Reporter)
	return r
}

// Covers reports whether r is for a topic.
func (r *Reporter) Covers(topic string) bool { return r != nil && r.names.topic == topic }

// Needs reports whether the end of a record has to be reported.
func (r *Reporter) Needs(rec *samsa.Record) bool {
	if !r.Covers(rec.Topic) {
		return false
	}
	_, ok := jobtable.ClaimOf(rec.Headers)
	return ok
}

// Prepare returns an error if the client may not report. Afterwards, its view has the command topic if that exists.
func (r *Reporter) Prepare(ctx context.Context, router *cluster.Router) error {
	if _, ok := router.View.Topic(r.names.commands); ok {
		return nil
	}
	err := router.Sync(ctx)
	if err == nil {
		err = router.ReadDenial(ctx, r.names.commands)
	}
	return denial.Explain(err, samsa.MaySchedule, r.names.topic)
}

// Report returns the command for the end of a record that needs one. ok is false if the scheduler has been deleted.
func (r *Reporter) Report(router *cluster.Router, rec *samsa.Record, status jobtable.Status) (command samsa.Record, ok bool) {
	if _, exists := router.View.Topic(r.names.commands); !exists {
		return command, false
	}
	return r.names.recordOfEnd(endOf(rec, status)), true
}

// endOf requires a record with a claim.
func endOf(rec *samsa.Record, status jobtable.Status) jobtable.End {
	claim, _ := jobtable.ClaimOf(rec.Headers)
	return jobtable.End{Key: jobtable.KeyOf(IDOf(rec.Headers)), Status: status, Token: claim.Token}
}

func (n names) recordOfEnd(end jobtable.End) samsa.Record {
	return n.uncheckedRecordOf(jobtable.Command{Op: jobtable.Cancel, ID: cluster.NewUUID().String(), End: end})
}

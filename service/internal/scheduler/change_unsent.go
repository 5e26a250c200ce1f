package scheduler

import (
	"context"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// An unsentJob is a job that the running handler call has sent, so that no owner can know of it yet.
type unsentJob struct {
	output   cluster.CallOutput[samsa.Record]
	replaces bool // it takes effect even if a stored job has its ID
	canceled bool
}

func (c *candidate) findUnsent(ctx context.Context, id string) (job unsentJob, found bool) {
	output, ok := ctx.Value(cluster.CallOutputKey{}).(cluster.CallOutput[samsa.Record])
	if !ok || ctx.Value(cluster.HandlerClientKey{}) != any(c.service.client) {
		return job, false
	}
	for _, rec := range output.Records() {
		if command, ok := c.commandFor(id, rec); ok {
			job, found = unsentJob{output, job.replaces || command.Op == jobtable.Replace && !command.IfFree, command.Op == jobtable.Cancel}, true
		}
	}
	return job, found
}

// commandFor decodes rec, if it is a command for the job with an ID.
func (n names) commandFor(id string, rec samsa.Record) (jobtable.Command, bool) {
	if rec.Topic != n.commands {
		return jobtable.Command{}, false
	}
	command, err := jobtable.DecodeCommand(rec.Value)
	return command, err == nil && command.ID == id
}

// changeUnsent adds a cancellation or a new due time to the handler's transaction.
func (c *candidate) changeUnsent(ctx context.Context, job unsentJob, change jobtable.Command) (inTime bool, err error) {
	if change.Op == jobtable.Reschedule && job.canceled {
		return false, ErrUnknownJob
	}
	// The unsent job may be the repeat of a stored one. A replaced one must not be delivered in its place.
	if change.Op == jobtable.Cancel || !job.replaces {
		switch outcome, err := c.service.execute(ctx, c, change); {
		case err != nil && !errors.Is(err, ErrUnknownJob):
			return false, err
		case outcome == jobtable.TooLate && !job.replaces:
			return false, nil
		}
	}
	rec, err := c.recordOf(c.service.router, change)
	if err != nil {
		return false, err
	}
	err = job.output.Update(func(recs []samsa.Record) []samsa.Record {
		for i := range recs {
			if earlier, ok := c.commandFor(change.ID, recs[i]); ok { // it must not be delivered before the change
				earlier.Due, earlier.Immediate = jobtable.MaxTime, false
				recs[i].Value = earlier.Encode()
			}
		}
		return append(recs, rec)
	})
	return err == nil, err
}

package service

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/spread"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

const undeliveredJobsDelay = time.Second

// sendPlain sends a record that is no job to a declared topic. In a handler, it stays behind the jobs of its key that have no due
// time. Elsewhere, their Send has waited for the delivery.
func (a *App) sendPlain(ctx context.Context, rec samsa.Record) error {
	if rec.Key == nil {
		rec.Partition = spread.Partition
	}
	if rec.Key == nil || !a.inHandler(ctx) {
		return a.send(ctx, rec)
	}
	entry, _ := a.topics.Load(rec.Topic)
	declared, _ := entry.(*declaredTopic)
	commands := declared.commandTopic
	if _, hasJobs := unexported.Router(a.client).View.Topic(commands); !hasJobs {
		return a.send(ctx, rec)
	}
	s, err := a.scheduler(ctx)
	if err != nil {
		return err
	}
	switch mustBeJob, err := s.AwaitTurn(ctx, commands, rec); {
	case err != nil: // the record is not at fault
		return handle.Later(undeliveredJobsDelay, wrapSendError(rec.Topic, err))
	case mustBeJob:
		return wrapSendError(rec.Topic, a.submitJob(ctx, scheduler.Request{Record: rec}))
	}
	return a.send(ctx, rec)
}

func wrapSendError(topic string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("service: send to topic %.300q: %w", topic, err)
}

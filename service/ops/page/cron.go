package page

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/cron"
	"github.com/samsalog/samsa/service/internal/diagnostics"
	"github.com/samsalog/samsa/service/jobs"
)

// A cronInfo is the zero value unless its group runs a recurring job.
type cronInfo struct {
	IsCron   bool
	Schedule string    // may be empty
	Next     time.Time // may be zero
}

// Cron takes the schedule from the members' names, so it needs no request.
func (g groupRow) Cron() (c cronInfo) {
	if c.IsCron = slices.ContainsFunc(g.Support.Topics, func(t topicRow) bool { return t.Role == topics.Cron }); !c.IsCron {
		return c
	}
	var schedules []string
	for _, m := range g.Members {
		if !m.Away {
			schedules = append(schedules, diagnostics.CronSchedule(m.Client))
		}
	}
	if schedule, next := cron.Upcoming(schedules, time.Now()); schedule != nil {
		c.Schedule, c.Next = schedule.String(), next
	}
	return c
}

// withStoredSchedule reads the schedule of a job whose members do not announce it, if the client may.
func (p *server) withStoredSchedule(ctx context.Context, group string, c cronInfo) cronInfo {
	if c.IsCron && c.Schedule == "" {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout/4)
		defer cancel()
		job, _ := jobs.Cron(ctx, p.Client, group) // the view says that the schedule is unknown
		c.Schedule, c.Next = job.Schedule, job.Next
	}
	return c
}

func (p *server) runCron(ctx context.Context, group string) error {
	_, err := jobs.RunCron(ctx, p.Client, group)
	return err
}

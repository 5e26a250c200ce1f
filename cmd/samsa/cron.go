package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cli"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/jobs"
)

func listCronJobs(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		groups, err := c.client.Groups(c.ctx)
		if err != nil {
			return err
		}
		names, err := c.client.Topics(c.ctx)
		if err != nil {
			return err
		}
		topicExists := memberOf(names)
		var found []jobs.CronJob
		var errs []error
		for _, name := range slices.DeleteFunc(groups, func(group string) bool { return !topicExists(topics.CronTopic(group)) }) {
			if job, err := jobs.Cron(c.ctx, c.client, name); err == nil {
				found = append(found, job)
			} else if !errors.Is(err, jobs.ErrNotCron) { // deleted in the meantime
				errs = append(errs, err)
			}
		}
		return errors.Join(append(errs, cli.PrintList(&c.Console, found, []any{"JOB", "SCHEDULE", "NEXT RUN", "INSTANCES"}, func(job jobs.CronJob) []any {
			next := cli.UnknownCell
			if !job.Next.IsZero() {
				next = job.Next.Format(time.RFC3339)
			}
			return []any{job.Name, cmp.Or(job.Schedule, cli.UnknownCell), next, job.Instances}
		}))...)
	}
}

// cronRunJSON is the JSON form of a requested run.
type cronRunJSON struct {
	Name string
	Slot time.Time
}

func runCronJob(*flagSet) func(*invocation) error {
	return func(c *invocation) error {
		name := c.args[0]
		if _, err := jobs.Cron(c.ctx, c.client, name); errors.Is(err, jobs.ErrNotCron) {
			return fmt.Errorf("there is no cron job %q; samsa cron list shows the names", name)
		}
		if err := c.confirm("run cron job %s now, besides its schedule", name); err != nil {
			return err
		}
		slot, err := jobs.RunCron(c.ctx, c.client, name)
		if err != nil {
			return c.wrapChangeError(err)
		}
		return c.PrintResult(cronRunJSON{name, slot}, "cron job %s is due now, with slot %s", name, slot.Format(time.RFC3339Nano))
	}
}

package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/cron"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// ErrNotCron reports that no recurring job has a name.
var ErrNotCron = errors.New("no such cron job")

// A CronJob describes a recurring job of service.App.Cron.
type CronJob struct {
	Name string
	// Schedule is that of the running instances, or else the last stored one. If instances differ, as in a rolling
	// deploy, it is the one with the earliest slot. It is empty during the job's first start.
	Schedule string
	// Next is the first slot after now, in the schedule's time zone. It is zero if this program lacks that zone.
	Next      time.Time `json:",omitzero"`
	Instances int       // that are running; without one, slots are missed
}

// Cron describes the recurring job with a name. If there is none, the error matches [ErrNotCron].
func Cron(ctx context.Context, client *samsa.Client, name string) (CronJob, error) {
	job, err := describeCron(ctx, client, name)
	return job, wrapError(name, err)
}

// RunCron adds one run of a recurring job. It returns once the request is stored, so that it survives restarts. The
// run starts when no other one is in progress and the group is not paused, and has the usual retries and dead letter.
// The schedule is not affected: a slot that falls due meanwhile runs afterwards.
//
// The job's function gets the returned slot: the time of this call, in milliseconds, but never a whole second. It
// therefore differs from every scheduled slot, and slot.Nanosecond() != 0 identifies a manual run.
//
// If no instance of the job is running, the error matches [ErrNoHandler], and if there is no such job, [ErrNotCron].
// After a timeout, the request may have been stored. RunCron needs the permissions of [handle.SendBack].
func RunCron(ctx context.Context, client *samsa.Client, name string) (slot time.Time, err error) {
	job, err := describeCron(ctx, client, name)
	if err == nil && job.Instances == 0 {
		err = fmt.Errorf("%w; start a service that has this cron job", ErrNoHandler)
	}
	if err != nil {
		return time.Time{}, wrapError(name, err)
	}
	if slot = cron.ManualSlot(time.Now()); !job.Next.IsZero() {
		slot = slot.In(job.Next.Location())
	}
	value, _ := json.Marshal(cron.Entry{Time: slot, Run: true, Schedule: job.Schedule}) // the year is in range

	// The last entry of the job's topic is the state of its schedule, so the request takes the path of a dead letter
	// instead. The handlers of all releases run that between two slots, because it has their key. No real entry has
	// its offset, which names it if it fails.
	rec := samsa.Record{Topic: topics.CronTopic(name), Offset: samsa.Offset(slot.UnixMilli()), Time: slot, Key: []byte(name), Value: value}
	if err := handle.SendBack(ctx, client, name, handle.Letter{Record: rec}); err != nil {
		return time.Time{}, wrapError(name, err)
	}
	return slot, nil
}

func describeCron(ctx context.Context, client *samsa.Client, name string) (CronJob, error) {
	g, err := describe(ctx, client, name)
	if errors.Is(err, samsa.ErrUnknownGroup) {
		err = fmt.Errorf("%w: %w", ErrNotCron, err)
	}
	if err != nil {
		return CronJob{}, err
	}
	job, topic := CronJob{Name: name}, topics.CronTopic(name)
	if _, ok := g.lookUp(ctx, topic); g.readErr != nil {
		return CronJob{}, g.readErr
	} else if !ok {
		return CronJob{}, ErrNotCron
	}
	var schedules []string
	slots := g.source(samsa.TopicPartition{Topic: topic})
	for _, m := range g.members {
		if slices.Contains(m.Topics, topic) || slots != nil && slots.owner == m.ID { // the name may have passed to other handlers
			job.Instances, schedules = job.Instances+1, append(schedules, diagnostics.CronSchedule(m.Client))
		}
	}
	schedule, next := cron.Upcoming(schedules, g.now)
	if schedule != nil {
		job.Schedule = schedule.String()
	} else if job.Schedule, err = g.storedSchedule(ctx, topic); err != nil {
		return CronJob{}, err
	} else {
		_, next = cron.Upcoming([]string{job.Schedule}, g.now)
	}
	job.Next = next
	return job, nil
}

// storedSchedule returns the schedule of the last entry in a job's topic, or "" if there is none.
func (g *groupView) storedSchedule(ctx context.Context, topic string) (string, error) {
	start, end, err := g.bounds(ctx, topic, 0)
	if err != nil {
		return "", err
	}
	for rec, err := range gaps.Backward(ctx, g.client.Topic(topic).Partition(0), start, end) {
		var entry cron.Entry
		if err != nil || json.Unmarshal(rec.Value, &entry) == nil && entry.Schedule != "" {
			return entry.Schedule, err
		}
	}
	return "", nil
}

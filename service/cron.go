package service

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/cron"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// defaultCronTimeout suits reports and cleanups, which take longer than one record's work.
const defaultCronTimeout = time.Hour

// Cron registers a recurring job. Each slot of the schedule is enqueued once among all instances of the
// service, and passed to fn by a handler group of the job's name, with the retries, dead letters, options
// and exactly-once sends of [Handle]. slot is the scheduled time, in the schedule's time zone. A run's
// context ends after an hour, unless an option sets another Timeout.
//
// The schedule has the five fields of a crontab, as in "30 6 * * MON-FRI", or is a word such as "@daily"
// or "@every 90s". It is in UTC, unless it begins with a zone, as in "CRON_TZ=Europe/Berlin 0 6 * * *". A
// time of day that daylight saving skips or repeats runs once.
//
// Runs do not overlap. Of the slots that pass while the service is down or a run is unfinished, the latest
// runs late, and the others are skipped with a warning. A new job does not run for the past.
// [github.com/samsalog/samsa/service/jobs.RunCron] adds a run outside the schedule, whose slot is the time of that call.
//
// Unless an option sets a Backoff, a failed run is retried at the next slot at the latest, and by default
// gets as many attempts as last for 20 minutes.
//
// The name must be unique in the cluster. If instances with different schedules, or whose calls of Cron are
// in different packages, share it for an hour, they log a warning, and package service/health reports it. They
// recognize each other by their Consumer.Client, so an option should not set that.
//
// If the schedule is invalid or never fires, the name is that of another job or group, or [App.Run] has
// been called already, Run fails.
//
// # Schedules
//
// The fields are minute, hour, day of the month, month and weekday, with lists, ranges and steps such
// as "*/15". Sunday is 0, 7 or SUN. A step starts again with each hour, day and so on, so "*/90" is
// invalid: write "@every 90m". Those slots are fixed multiples of the interval, which neither a restart
// nor a time zone moves. "@hourly", "@daily", "@weekly", "@monthly" and "@yearly" fire at the start of
// their period, and a week starts on Sunday.
//
// The day "L" is the last one of the month. The weekday "SUN#1" is the month's first Sunday, and "FRIL" its
// last Friday. Their numbers are those of a crontab, so "0#1" and "5L" mean the same, unlike in Quartz.
//
// If both kinds of day are given, either one matches. Linux requires both if one begins with a star, as in
// "0 9 */2 * MON", so such a schedule gets a warning. "1-31/2" matches the same days without one.
//
// "30 2 * * *" runs at 03:00 if daylight saving skips 02:30, and at the first 02:30 if it repeats that.
// Schedules that fire in every hour keep their pace. Those whose minutes begin with a star also run in both
// of the repeated hours.
//
// # Deploys and clocks
//
// A job's slots count from its first start, even if the service is down at the first one. A renamed job
// is a new one, unless an option sets [handle.Config.FormerGroup]. Later events have these effects:
//   - A changed schedule counts from the deploy, and runs for the past only if the old one has missed a
//     slot, and then not for a day before that slot's. While instances of both run, so do the slots of both,
//     and a shared slot runs once.
//   - If the machine wakes from sleep or its clock jumps forward, the latest slot runs within 10 s.
//   - If the clock goes back, the job waits for it to catch up. From two hours on, it continues from
//     the new time instead, with a warning, and slots that ran early run again. If the clock returns
//     within a day, no further slot is repeated.
//   - An instance whose clock is over an hour off uses the time of most brokers if it embeds one. The
//     topic's leader rejects its slots if their clocks differ, and other instances enqueue them.
//   - After a restore, the slots since the backup's point count as missed.
//   - If the group is deleted, or Apache Kafka expires it, no slot is repeated, and an unfinished run
//     is dropped. [samsa.Config.GroupExpiry] does not apply.
//
// The compacted topic "<name>.cron-<hash>" keeps the latest slot, so name must consist of a-z A-Z 0-9 .
// _ -. The topic is written in transactions whose ID is its name, which needs [samsa.OpTransact].
//
// Cron jobs still start while the broker rejects other records to keep its DiskHeadroom free, so one can delete files. If
// two services give their jobs the same name, one service's function runs the slots of both, and on Apache Kafka, health
// cannot report that as cron_conflict. After you remove or rename a job, delete its old topic, and its group if that
// remains.
func (a *App) Cron(name, schedule string, fn func(ctx context.Context, slot time.Time) error, options ...HandlerOption) {
	partName := fmt.Sprintf("cron job %.300q", name)
	topic := cronTopic(name)
	slots, err := cron.Parse(schedule)
	switch err = cmp.Or(validateGroupName(name), err); {
	case fn == nil:
		err = errNilFunction
	case err == nil:
		err = a.declareInput(topic.declaration())
	}
	if err != nil {
		a.fail(partName, err)
		return
	}
	if slots.DiffersFromLinux() {
		a.logger.Warn("cron schedule runs if either day field matches; on Linux, both would have to", "job", name, "schedule", slots.String(),
			"remedy", `for the first Sunday of the month write "0 9 * * SUN#1", and for its last day "0 9 L * *"; to keep this meaning, replace the star with a range, as in "1-31/2"`)
	}
	cfg := a.handlerConfig(name, topic.Codec.Name, a.cronDefaults, options)
	a.needGroup(samsa.MayRunCron, cfg)
	enqueuer := newCronEnqueuer(a, name, topic, slots)
	if cfg.Backoff == nil {
		cfg.Backoff = func(attempt int) time.Duration { return slots.Backoff(enqueuer.now(), attempt) }
		cfg.Attempts = cmp.Or(cfg.Attempts, slots.Attempts())
	}
	pkg := callerPackage()
	a.registerGroup(name, func(ctx context.Context) error {
		cfg.Consumer.Client = cmp.Or(cfg.Consumer.Client, diagnostics.CronLabel(slots.String(), pkg, enqueuer.now()))
		return handle.RunTyped(ctx, a.client, cfg, topic.Codec, func(ctx context.Context, entry cron.Entry) error {
			defer enqueuer.attemptEnded()
			if !entry.Run {
				return nil
			}
			return a.callHandler(ctx, Call{Group: name, Cron: true}, func(ctx context.Context) error { return fn(ctx, entry.Time.In(slots.Zone())) })
		})
	})
	a.ensurePart(partName, stageHandlers, enqueuer.run)
	a.ensurePart("conflict check of "+partName, stageHandlers, enqueuer.warnOfConflicts)
}

// cronTopic declares a job's topic. All entries have one key, so compaction keeps the last one for good,
// and no other can be unfinished.
func cronTopic(name string) Topic[cron.Entry] {
	return JSON(topics.CronTopic(name), func(cron.Entry) string { return name }).With(samsa.TopicConfig{
		Partitions: 1, Compact: true, MaxTimestampAge: cron.MaxClockError, MaxTimestampAhead: cron.MaxClockError,
	})
}

func (a *App) cronDefaults(cfg *handle.Config) {
	cfg.Timeout, cfg.Consumer.CommitRetention = defaultCronTimeout, unlimitedCommitRetention
	// A slot is enqueued only once the group has a commit. So this skips none for a new group, and repeats
	// none for a group that was deleted.
	cfg.Consumer.Start = samsa.StartLatest
	// One member must get both the slots and the dead letters that are sent back, or they could overlap.
	// Samsa's default does that, because it assigns each of the two partitions as if it were the only one.
	if unexported.Router(a.client).IsKafka() {
		cfg.Consumer.Assignor = "range"
	}
	// The next slot waits for the commit, and may be only a second away.
	cfg.Consumer.CommitInterval = 250 * time.Millisecond
}

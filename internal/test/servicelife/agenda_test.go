package servicelife

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

// The agenda is the part of the service that runs in a service.App. Tasks are jobs with IDs. Their
// handler counts them per account in its state, and writes a receipt. A daily job records its slot.
const agendaGroup = "agenda"

// taskSegments is the number of segments that a partition of tasks may have beyond the fixed allowance,
// because each spans a tenth of the retention. Tasks have no marker by which to count them.
const taskSegments = 10

var (
	keptForever = samsa.TopicConfig{Partitions: 1, Retention: -1}

	tasks      = service.JSON("tasks", func(t task) string { return t.Account }).With(samsa.TopicConfig{Partitions: 2})
	taskCounts = service.JSONState[int]("task-counts")
	receipts   = service.JSON[receipt]("receipts", nil).With(keptForever)
	slots      = service.JSON[time.Time]("slots", nil).With(keptForever)
)

type task struct {
	ID        int
	Account   string
	Failures  int       // the number of attempts that fail
	HeldUntil time.Time // an attempt before this time is postponed for a year
}

func (t task) jobID() string { return fmt.Sprint("task-", t.ID) }

type receipt struct {
	Task, Count int
	HandledAt   time.Time
}

// An agendaModel holds the acknowledged tasks, indexed by ID. A restore loses none of them, because
// loseCluster gives them the time to reach the archive.
type agendaModel struct {
	tasks      []*plannedTask
	offers     []*plannedOffer
	clockSetAt time.Time // of the latest change of a clock
	stoppedAt  time.Time // of the latest stop of the App
}

type plannedTask struct {
	task
	due      time.Time
	canceled bool
}

// A runningApp is one instance of the agenda.
type runningApp struct {
	*service.App
	*workers
}

func (sim *simulation) startApp(client *samsa.Client) *runningApp {
	app, err := service.Open(sim.ctx, service.Config{Client: client, Logger: sim.logger()})
	sim.must(err)
	service.HandleState(app, agendaGroup, tasks, taskCounts, func(ctx context.Context, t task, count *int) error {
		*count++ // a failure must discard this, and the receipt
		err := receipts.Send(ctx, app, receipt{t.ID, *count, time.Now()})
		switch _, attempt := handle.Current(ctx); {
		case err != nil:
			return handle.Later(time.Second, nil) // an outage of the cluster must not use up the attempts
		case attempt <= t.Failures:
			return errHandler
		case time.Now().Before(t.HeldUntil):
			return handle.Later(12*month, errHandler)
		}
		return nil
	})
	app.Cron("daily", "CRON_TZ=UTC 5 0 * * *", func(ctx context.Context, slot time.Time) error {
		if slots.Send(ctx, app, slot) != nil {
			return handle.Later(time.Second, nil)
		}
		return nil
	})
	if !sim.unattended {
		registerDeadlines(app)
	}
	ctx, w := sim.newWorkers()
	w.start(ctx, func() error { return app.Run(ctx) })
	return &runningApp{app, w}
}

// latestSlot returns the latest slot of the daily job at or before t.
func latestSlot(t time.Time) time.Time {
	const afterMidnight = 5 * time.Minute
	return t.Add(-afterMidnight).Truncate(day).Add(afterMidnight)
}

// checkAgenda compares the output of the agenda with the model. It returns the number of receipts of
// each account.
func (sim *simulation) checkAgenda() (counts map[string]int) {
	began := &clusterSnapshot{startedAt: time.Now()}
	overdue := func(due time.Time) (passed bool) {
		sim.withLock(func() { passed = sim.deadlinePassed(began, due) })
		return passed
	}

	counts, handled := make(map[string]int), make(map[int]bool)
	for _, r := range readValues(sim, receipts.Codec) {
		t := sim.agenda.tasks[r.Task]
		counts[t.Account]++
		sim.require(!handled[t.ID], "jobs", "%s has two receipts", t.jobID())
		sim.require(!t.canceled, "jobs", "%s was canceled in time, but has a receipt", t.jobID())
		sim.require(!r.HandledAt.Before(t.due), "jobs", "%s ran %v early", t.jobID(), t.due.Sub(r.HandledAt))
		sim.require(r.Count == counts[t.Account], "state", "%s is task %d of %s, but its state was %d", t.jobID(), counts[t.Account], t.Account, r.Count)
		handled[t.ID] = true
	}
	for _, t := range sim.agenda.tasks {
		sim.require(handled[t.ID] || t.canceled || !overdue(t.due), "progress", "%s has been due since %s", t.jobID(), sim.formatTime(t.due))
	}

	sim.checkDeadlines(overdue)

	last := sim.startedAt
	for _, slot := range readValues(sim, slots.Codec) {
		if sim.futureTimes && slot.After(sim.startedAt.Add(clockError-day)) {
			continue // it was due by the clock of the only broker
		}
		sim.require(slot.After(last) && slot.Equal(latestSlot(slot)), "cron", "slot %v ran after %v", slot, last)
		last = slot
	}
	want := latestSlot(began.startedAt)
	sim.require(!last.Before(want) || !overdue(want), "cron", "slot %v has not run; the latest is %v", want, last)
	return counts
}

// drainAgenda moves all tasks forward, and requires the table to match their receipts.
func (sim *simulation) drainAgenda() {
	sim.startWorkers()
	for _, t := range sim.agenda.tasks {
		if !t.canceled && t.due.After(time.Now()) {
			sim.rescheduleTask(t, time.Now())
		}
	}
	sim.sleep(progressLimit + time.Second)
	table, err := taskCounts.Table(sim.ctx, sim.app.App)
	sim.must(err)
	got, want := readTable(sim, table), sim.checkAgenda()
	sim.require(maps.Equal(got, want), "state", "the table has %v instead of %v", got, want)
	account := sim.randomAccount()
	count, ok, err := taskCounts.Get(sim.ctx, sim.anyApp(), account)
	sim.must(err)
	sim.require(count == want[account] && ok == (count > 0), "state", "Get returns %d, %t for %s of %v", count, ok, account, want)
}

// readValues returns the committed values of a topic that has one partition, or does not exist yet.
func readValues[T any](sim *simulation, topic samsa.TypedTopic[T]) (values []T) {
	for _, part := range unexported.KnownPartitions(sim.client, topic.Name) {
		start, end, err := part.Bounds(sim.ctx)
		sim.must(err)
		for m, err := range topic.Read(part.Range(sim.ctx, start, end.Offset)) {
			sim.must(err)
			values = append(values, m.Value)
		}
	}
	return values
}

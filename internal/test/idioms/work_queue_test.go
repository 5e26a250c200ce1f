package idioms

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

var workQueues = []program{
	{
		main: splitADocumentIntoJobsWithoutKeys, checks: checks(eachOnce),
		conditions: []condition{{records: 240, partitions: 6, batch: 1, valueBytes: 100}},
	},
	{
		main: addAnInstanceBesideLongJobs, inputs: orders, checks: checks(eachOnce, committed),
		conditions: []condition{trickle},
	},
	{
		main: deployBesideOneLongJob, since: "0.10.0", inputs: orders, checks: checks(eachOnce, committed),
		conditions: []condition{trickle},
	},
	{
		main: payOneAtATimePerAccount, since: "0.10.0", checks: checks(eachOnce),
		conditions: []condition{{records: 200, partitions: 6, batch: 1, valueBytes: 100}},
	},
	{
		main: queueUploadsUntilTheDiskIsFull, diskLimit: 16 << 20, checks: checks(noneLost),
		conditions: []condition{{records: 200, partitions: 1, batch: 1, valueBytes: 100_000}},
	},
	{
		main: giveEachPriorityATopic, inputs: orders, hasUrgent: true, checks: checks(eachOnce, committed),
		conditions: []condition{singles},
	},
}

// Three instances share the pages.
func splitADocumentIntoJobsWithoutKeys(r *run) error {
	documents := service.JSON[int]("documents", nil)
	pages := service.JSON[int]("pages", nil).With(samsa.TopicConfig{Partitions: r.partitions})
	register := func(app *service.App) {
		service.Handle(app, "split", documents, func(ctx context.Context, count int) (err error) {
			for page := range count {
				err = errors.Join(err, pages.Send(ctx, app, page))
			}
			return err
		})
		service.Handle(app, group, pages, func(_ context.Context, page int) error {
			time.Sleep(4 * time.Second)
			r.finishID(page)
			return nil
		})
	}
	var instances errgroup.Group
	for range 3 {
		instances.Go(func() error { return r.serve(r.untilDone, register) })
	}
	time.Sleep(10 * time.Second)
	err := r.serveWhile(func(*service.App) {}, func(app *service.App) error { return documents.Send(r.ctx, app, r.records) })
	return errors.Join(err, instances.Wait())
}

// serveWhile runs an App until use returns.
func (r *run) serveWhile(register func(*service.App), use func(*service.App) error) error {
	ctx, stop := context.WithCancel(r.ctx)
	defer stop()
	var user errgroup.Group
	err := r.serve(ctx, func(app *service.App) {
		register(app)
		user.Go(func() error {
			defer stop()
			return use(app)
		})
	})
	return errors.Join(user.Wait(), err)
}

// The first job of each partition takes 25 s, and the others no time. Half of the partitions move.
func addAnInstanceBesideLongJobs(r *run) error {
	var finished atomic.Int64
	register := func(app *service.App) {
		service.Handle(app, group, orderTopic, func(ctx context.Context, _ string) error {
			if order, _ := handle.Current(ctx); order.Offset == 0 && !sleep(ctx, 25*time.Second) {
				return ctx.Err()
			}
			finished.Add(1)
			r.finishCurrent(ctx)
			return nil
		}, func(c *handle.Config) { c.Grace = 40 * time.Second })
	}
	var instances errgroup.Group
	instances.Go(func() error { return r.serve(r.untilDone, register) })
	time.Sleep(5 * time.Second)
	instances.Go(func() error { return r.serve(r.untilDone, register) })
	time.Sleep(5 * time.Second)
	before := finished.Load()
	time.Sleep(10 * time.Second)
	var stalled error
	if finished.Load()-before < int64(r.records)/8 { // a third of all arrive in that time
		stalled = errors.New("the partitions that stay have waited for the long jobs")
	}
	return errors.Join(stalled, instances.Wait())
}

// The first job of one partition takes 25 s, and its instance is asked to stop after 5 s.
func deployBesideOneLongJob(r *run) error {
	var finished atomic.Int64
	register := func(app *service.App) {
		service.Handle(app, group, orderTopic, func(ctx context.Context, _ string) error {
			if order, _ := handle.Current(ctx); order.Partition == 0 && order.Offset == 0 && !sleep(ctx, 25*time.Second) {
				return ctx.Err()
			}
			finished.Add(1)
			r.finishCurrent(ctx)
			return nil
		}, service.LongJobs(30*time.Second))
	}
	old, err := service.Open(r.ctx, service.Config{Client: r.client, Logger: quiet, ShutdownTimeout: time.Minute})
	if err != nil {
		return err
	}
	register(old)
	untilDeploy, cancel := context.WithTimeout(r.ctx, 5*time.Second)
	defer cancel()
	var instances errgroup.Group
	instances.Go(func() error { return old.Run(untilDeploy) })
	time.Sleep(4 * time.Second)
	instances.Go(func() error { return r.serve(r.untilDone, register) })
	time.Sleep(6 * time.Second)
	before := finished.Load()
	time.Sleep(10 * time.Second)
	var stalled error
	if finished.Load()-before < int64(r.records)/5 { // a third of all arrive in that time, and half of those in moving partitions
		stalled = errors.New("other partitions have waited for the long job")
	}
	return errors.Join(stalled, instances.Wait())
}

// Each account's next payment follows the end of the previous one, under the same ID.
func payOneAtATimePerAccount(r *run) error {
	const accounts = 10
	payments := service.JSON[int]("payments", nil).With(samsa.TopicConfig{Partitions: r.partitions}).UniqueUntilHandled(group)
	register := func(app *service.App) {
		service.Handle(app, group, payments, func(_ context.Context, id int) error {
			r.work()
			r.finishID(id)
			return nil
		})
	}
	return r.serveWhile(register, func(app *service.App) error {
		var payers errgroup.Group
		for account := range accounts {
			payers.Go(func() error {
				for id := account; id < r.records; id += accounts {
					r.arrive(id, time.Now())
					if err := payments.Send(r.ctx, app, id, service.ID(fmt.Sprint(account)), service.RejectRepeat()); err != nil {
						return err
					}
					if status, err := payments.Wait(r.ctx, app, fmt.Sprint(account)); status != service.JobDone {
						return errors.Join(fmt.Errorf("payment %d has the status %q", id, status), err)
					}
				}
				return nil
			})
		}
		return payers.Wait()
	})
}

type upload struct {
	ID   int
	Body string
}

// The server is down for the first minute. The agent gives up at the first upload that does not fit on the disk.
func queueUploadsUntilTheDiskIsFull(r *run) error {
	uploads := service.JSON[upload]("uploads", nil).With(samsa.TopicConfig{Partitions: r.partitions})
	register := func(app *service.App) {
		service.Handle(app, group, uploads, func(_ context.Context, u upload) error {
			if time.Since(r.began) < time.Minute {
				return errors.New("connection refused")
			}
			r.finishID(u.ID)
			return nil
		}, service.MaxOutage(time.Hour))
	}
	return r.serveWhile(register, func(app *service.App) error {
		var refusal error
		for id := range r.records {
			if refusal == nil {
				refusal = uploads.Send(r.ctx, app, upload{id, filler[:r.valueBytes]})
				time.Sleep(100 * time.Millisecond)
			}
			if refusal != nil {
				r.discard(id)
			}
		}
		if refusal == nil {
			return errors.New("the disk has not filled up")
		}
		<-r.untilDone.Done()
		return nil
	})
}

// noneLost requires that every record that was not discarded was finished once, including the first.
func noneLost(r *run) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, e := range r.entries {
		if (e.finishes == 1) == e.isDiscarded || (id == 0 && e.isDiscarded) {
			return fmt.Errorf("record %d was finished %d times", id, e.finishes)
		}
	}
	return nil
}

func giveEachPriorityATopic(r *run) error {
	do := func(ctx context.Context, _ string) error {
		for range 4 {
			r.work()
		}
		r.finishCurrent(ctx)
		return nil
	}
	return r.serve(r.untilDone, func(app *service.App) {
		service.Handle(app, group, orderTopic, do, func(c *handle.Config) { c.Workers = 4 })
		service.Handle(app, "urgent-mail", service.JSON[string](urgent, nil), do)
	})
}

package idioms

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

var (
	orderTopic = service.JSON[string]("orders", nil)

	fewJobs  = condition{records: 240, partitions: 12, batch: 1, valueBytes: 100, late: true}
	manyJobs = condition{records: 24_000, partitions: 12, batch: 1000, valueBytes: 100, late: true, compressed: true}
)

var handlers = []program{
	{
		main: handleUrgentOrdersBesideABacklog, inputs: orders, hasUrgent: true, checks: checks(eachOnce, committed),
		conditions: []condition{backlog, manyJobs, documents.withUnsteady(latency)},
	},
	{
		main: fanOutToSubscribers, inputs: orders, outputs: []string{"notices"}, checks: checks(eachOnce, stored("notices", subscribers)),
		conditions: []condition{trickle, onePartition, singles},
	},
	{
		main: finishLongJobsAcrossADeploy, inputs: orders, checks: checks(eachOnce, committed),
		conditions: []condition{fewJobs},
	},
	{
		main: keepToARateLimit, inputs: orders, checks: checks(eachOnce, committed),
		conditions: []condition{trickle, onePartition, documents},
	},
	{
		main: snoozeWhileTheQuotaIsUsedUp, inputs: orders, checks: checks(eachOnce, committed),
		conditions: []condition{fewJobs, onePartition},
	},
	{
		main: insertInOrderedBatches, since: unreleased, inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, backlog, manyJobs},
	},
	{
		main: insertInBatches, inputs: orders, checks: checks(eachOnce, committed),
		conditions: []condition{trickle.withOutage(10 * time.Second), backlog, manyJobs, documents},
	},
	{
		main: sendBackDeadLettersAfterAnOutage, inputs: orders, outputs: []string{"invoices"}, checks: checks(eachOnce, stored("invoices", 1)),
		conditions: []condition{trickle, fewJobs},
	},
	{
		main: keepATotalPerCustomer, inputs: orders, checks: checks(eachOnce),
		conditions: []condition{trickle, backlog},
	},
}

// serve runs an App until ctx ends.
func (r *run) serve(ctx context.Context, register func(*service.App)) error {
	app, err := service.Open(r.ctx, service.Config{Client: r.client, Logger: quiet})
	if err != nil {
		return err
	}
	register(app)
	return app.Run(ctx)
}

// finishCurrent finishes the record of a handler's context.
func (r *run) finishCurrent(ctx context.Context) {
	rec, _ := handle.Current(ctx)
	r.finish(rec)
}

func handleUrgentOrdersBesideABacklog(r *run) error {
	cfg := handle.Config{Group: group, Topics: []string{"orders", urgent}}
	return handle.Run(r.untilDone, r.client, cfg, func(_ context.Context, rec samsa.Record) error {
		for range 10 {
			r.work()
		}
		r.finish(rec)
		return nil
	})
}

const subscribers = 5

// One handler sends a notice for each subscriber, and another delivers them.
func fanOutToSubscribers(r *run) error {
	notices := service.JSON("notices", func(order int) string { return strconv.Itoa(order) })
	return r.serve(r.untilDone, func(app *service.App) {
		app.Sends(notices)
		service.Handle(app, group, orderTopic, func(ctx context.Context, _ string) (err error) {
			order, _ := handle.Current(ctx)
			for range subscribers {
				err = errors.Join(err, notices.Send(ctx, app, idOf(order)))
			}
			return err
		})
		service.Handle(app, "mail", notices, func(_ context.Context, order int) error {
			r.work()
			if r.countAttempt(order)%subscribers == 0 {
				r.finishID(order)
			}
			return nil
		})
	})
}

// The new instance starts before the old one stops. A job is a little shorter than the default Grace.
func finishLongJobsAcrossADeploy(r *run) error {
	register := func(app *service.App) {
		service.Handle(app, group, orderTopic, func(ctx context.Context, _ string) error {
			if !sleep(ctx, 8*time.Second) {
				return ctx.Err()
			}
			r.finishCurrent(ctx)
			return nil
		})
	}
	var instances errgroup.Group
	old, stopOld := context.WithTimeout(r.untilDone, 45*time.Second)
	defer stopOld()
	instances.Go(func() error { return r.serve(old, register) })
	time.Sleep(20 * time.Second)
	instances.Go(func() error { return r.serve(r.untilDone, register) })
	return instances.Wait()
}

// A quota is an API that accepts a number of calls in each second.
type quota struct {
	perSecond int

	mu    sync.Mutex
	calls map[int64]int
}

func (q *quota) allows() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now().Unix()
	q.calls[now]++
	return q.calls[now] <= q.perSecond
}

func keepToARateLimit(r *run) error {
	api := quota{perSecond: 101, calls: make(map[int64]int)}
	var exceeded atomic.Bool
	err := r.serve(r.untilDone, func(app *service.App) {
		service.Handle(app, group, orderTopic, func(ctx context.Context, _ string) error {
			if !api.allows() {
				exceeded.Store(true)
			}
			r.work()
			r.finishCurrent(ctx)
			return nil
		}, func(c *handle.Config) { c.Rate = 100 })
	})
	if exceeded.Load() {
		return errors.New("the handler has exceeded its rate")
	}
	return err
}

// It learns the limit only from the API's responses.
func snoozeWhileTheQuotaIsUsedUp(r *run) error {
	api := quota{perSecond: r.records / 8, calls: make(map[int64]int)}
	return r.serve(r.untilDone, func(app *service.App) {
		service.Handle(app, group, orderTopic, func(ctx context.Context, _ string) error {
			r.work()
			if !api.allows() {
				return handle.Later(time.Second, errors.New("too many requests"))
			}
			r.finishCurrent(ctx)
			return nil
		})
	})
}

func insertInBatches(r *run) error {
	cfg := handle.Config{Group: group, Topics: orders, Workers: 2}
	return handle.RunBatch(r.untilDone, r.client, cfg, func(_ context.Context, recs []samsa.Record) error {
		time.Sleep(100 * time.Millisecond)
		for _, rec := range recs {
			r.finish(rec)
		}
		return nil
	})
}

// The database is down for the first three seconds, and its first response afterwards is lost.
func insertInOrderedBatches(r *run) error {
	type position struct {
		partition samsa.PartitionID
		offset    samsa.Offset
	}
	rows := make(map[position]bool) // the primary key
	return r.serve(r.untilDone, func(app *service.App) {
		service.HandleBatch(app, group, orderTopic, func(ctx context.Context, _ []string) error {
			time.Sleep(100 * time.Millisecond)
			if time.Since(r.began) < 3*time.Second {
				return handle.Later(time.Second, errors.New("connection refused"))
			}
			isFirst := len(rows) == 0
			for _, rec := range handle.CurrentBatch(ctx) {
				if key := (position{rec.Partition, rec.Offset}); !rows[key] {
					rows[key] = true
					r.finish(rec)
				}
			}
			if isFirst {
				return handle.Later(0, errors.New("connection reset"))
			}
			return nil
		}, service.Batch(1000, time.Second))
	})
}

// The payment provider is down for ten seconds. Later, an operator sends the dead letters back.
func sendBackDeadLettersAfterAnOutage(r *run) error {
	invoices := service.JSON("invoices", func(order int) string { return strconv.Itoa(order) })
	var operator errgroup.Group
	operator.Go(func() error {
		time.Sleep(15 * time.Second)
		var letters []handle.Letter
		for letter, err := range handle.Letters(r.ctx, r.client, group) {
			if err != nil {
				return err
			}
			letters = append(letters, letter)
		}
		if len(letters) == 0 {
			return errors.New("the outage has left no dead letters")
		}
		return handle.SendBack(r.ctx, r.client, group, letters...)
	})
	err := r.serve(r.untilDone, func(app *service.App) {
		app.Sends(invoices)
		service.Handle(app, group, orderTopic, func(ctx context.Context, _ string) error {
			r.work()
			if time.Since(r.began) < 10*time.Second {
				return errors.New("the provider is down")
			}
			order, _ := handle.Current(ctx)
			defer r.finishID(idOf(order))
			return invoices.Send(ctx, app, idOf(order))
		}, func(c *handle.Config) { c.Attempts = 2 })
	})
	return errors.Join(operator.Wait(), err)
}

// A first handler gives each order the key of its customer.
func keepATotalPerCustomer(r *run) error {
	const customers = 50
	customerOf := func(order int) string { return fmt.Sprint("customer-", order%customers) }
	purchases := service.JSON("purchases", customerOf).With(samsa.TopicConfig{Partitions: r.partitions})
	totals := service.JSONState[int]("totals")
	var app *service.App
	ctx, stop := context.WithCancel(r.ctx)
	var reader errgroup.Group
	reader.Go(func() error {
		defer stop()
		<-r.untilDone.Done()
		time.Sleep(time.Second) // the last calls commit
		for customer := range customers {
			total, _, err := totals.Get(r.ctx, app, customerOf(customer))
			if err != nil {
				return err
			}
			if total != r.records/customers {
				return fmt.Errorf("%s has a total of %d", customerOf(customer), total)
			}
		}
		return nil
	})
	err := r.serve(ctx, func(a *service.App) {
		app = a
		app.Sends(purchases)
		service.Handle(app, group, orderTopic, func(ctx context.Context, _ string) error {
			order, _ := handle.Current(ctx)
			return purchases.Send(ctx, app, idOf(order))
		})
		service.HandleState(app, "statistics", purchases, totals, func(_ context.Context, order int, total *int) error {
			r.work()
			*total++
			r.finishID(order)
			return nil
		})
	})
	return errors.Join(reader.Wait(), err)
}

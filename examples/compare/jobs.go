package main

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/service"
)

// A jobKind says with which options a workload sends its jobs.
type jobKind string

const (
	plainJobs   jobKind = "plain"
	jobsWithID  jobKind = "with an ID"
	delayedJobs jobKind = "delayed"
)

const (
	jobBytes   = 100
	jobDelay   = time.Second // Asynq rounds due times down to a second
	jobWorkers = 16          // Samsa's default
)

func jobWorkloads() (all []workload) {
	for _, kind := range []jobKind{plainJobs, jobsWithID, delayedJobs} {
		row := func(load string, senders, rate int) workload {
			name := fmt.Sprintf("%s, %s", kind, load)
			return workload{Name: name, Service: true, Jobs: kind, Senders: senders, Rate: rate, ValueBytes: jobBytes, Partitions: 6, Replicas: 1}
		}
		all = append(all, row("1 sender", 1, 0), row("128 senders", senderCount, 0), row("20 jobs per second", senderCount, 20))
	}
	return all
}

// A job is sent as JSON to every system.
type job struct{ Value []byte }

// A jobQueue adapts a running work queue to measureService.
type jobQueue struct {
	enqueue func(ctx context.Context, kind jobKind, id string, j job) error
	handler atomic.Pointer[func(value []byte)] // of the current row
}

// work is the queue's handler.
func (q *jobQueue) work(_ context.Context, j job) error {
	(*q.handler.Load())(j.Value)
	return nil
}

// createTopic does nothing, because all rows use the queue of the running workers.
func (q *jobQueue) createTopic(context.Context, *workloadRun) error { return nil }

func (q *jobQueue) consume(context.Context, *workloadRun) error { return errors.ErrUnsupported }

func (q *jobQueue) openSender(j *workloadRun) (sendFunc, func() error, error) {
	return func(ctx context.Context, key, value []byte) error {
		for q.handler.Load() == nil { // until runHandlers has begun
			time.Sleep(time.Millisecond)
		}
		return q.enqueue(ctx, j.Jobs, j.topic+hex.EncodeToString(key), job{value})
	}, func() error { return nil }, nil
}

func (q *jobQueue) runHandlers(ctx context.Context, _ *workloadRun, handler func(value []byte)) error {
	q.handler.Store(&handler)
	<-ctx.Done()
	q.handler.Store(nil)
	return nil
}

var jobTopic = service.JSON[job]("jobs", nil)

// A jobApp is one App with an embedded broker.
type jobApp struct {
	jobQueue
	setup
	app *service.App
}

func newJobApp(_ context.Context, s setup) (cluster, error) {
	a := &jobApp{setup: s}
	a.enqueue = a.send
	return a, nil
}

func (a *jobApp) start(ctx context.Context) (err error) {
	a.app, err = service.Open(ctx, service.Config{Dir: a.dir, Logger: errorLogger()})
	if err != nil {
		return err
	}
	service.Handle(a.app, "workers", jobTopic, a.work)
	go runApp(ctx, a.app)
	return nil
}

func (a *jobApp) send(ctx context.Context, kind jobKind, id string, j job) error {
	switch kind {
	case jobsWithID:
		return jobTopic.Send(ctx, a.app, j, service.ID(id))
	case delayedJobs:
		return jobTopic.Send(ctx, a.app, j, service.After(jobDelay))
	default:
		return jobTopic.Send(ctx, a.app, j)
	}
}

func (a *jobApp) stop() error {
	if a.app == nil {
		return nil
	}
	return a.app.Close()
}

func errorLogger() *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
}

func runApp(ctx context.Context, app *service.App) {
	err := app.Run(ctx)
	if err != nil {
		fmt.Fprintln(os.Stderr, "compare: the App has failed:", err)
	}
}

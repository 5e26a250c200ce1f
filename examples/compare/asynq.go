package main

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/hibiken/asynq"
)

// asynqPollInterval replaces Asynq's defaults of 1 s for waiting jobs and 5 s for delayed ones, which
// would dominate a short run.
const asynqPollInterval = 10 * time.Millisecond

// An asynqQueue runs Asynq's client and workers in this process, on one Redis server.
type asynqQueue struct {
	*brokerProcesses
	jobQueue
	pollInterval time.Duration // 0 for the defaults
	client       *asynq.Client
	server       *asynq.Server
}

func asynqPollingEvery(interval time.Duration) func(context.Context, setup) (cluster, error) {
	return func(_ context.Context, s setup) (cluster, error) {
		redis, err := newBrokerProcesses(s)
		a := &asynqQueue{brokerProcesses: redis, pollInterval: interval}
		a.enqueue = a.send
		return a, err
	}
}

func (a *asynqQueue) start(ctx context.Context) error {
	err := a.launchRedis(ctx)
	if err != nil {
		return err
	}
	redis := asynq.RedisClientOpt{Addr: a.addrs[0], PoolSize: senderCount}
	a.client = asynq.NewClient(redis)
	a.server = asynq.NewServer(redis, asynq.Config{
		Concurrency: jobWorkers, TaskCheckInterval: a.pollInterval, DelayedTaskCheckInterval: a.pollInterval, LogLevel: asynq.FatalLevel,
	})
	return a.server.Start(asynq.HandlerFunc(func(ctx context.Context, task *asynq.Task) error {
		var j job
		err := json.Unmarshal(task.Payload(), &j)
		if err != nil {
			return err
		}
		return a.work(ctx, j)
	}))
}

func (a *asynqQueue) send(ctx context.Context, kind jobKind, id string, j job) error {
	payload, err := json.Marshal(j)
	if err != nil {
		return err
	}
	options := map[jobKind][]asynq.Option{
		jobsWithID:  {asynq.TaskID(id), asynq.Retention(time.Hour)}, // for as long as Samsa remembers an ID
		delayedJobs: {asynq.ProcessIn(jobDelay)},
	}
	_, err = a.client.EnqueueContext(ctx, asynq.NewTask("job", payload), options[kind]...)
	return err
}

func (a *asynqQueue) stop() (err error) {
	if a.server != nil {
		a.server.Shutdown()
		err = a.client.Close()
	}
	return errors.Join(err, a.brokerProcesses.stop())
}

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"

	"github.com/redis/rueidis"
	"golang.org/x/sync/errgroup"
)

// A redisServer is one Redis process, with a stream and a consumer group for each partition.
type redisServer struct {
	*brokerProcesses
	client rueidis.Client
}

const redisGroup, redisField = "handlers", "value"

func newRedis(_ context.Context, s setup) (cluster, error) {
	brokers, err := newBrokerProcesses(s)
	return &redisServer{brokerProcesses: brokers}, err
}

// launchRedis turns off snapshots and the rewriting of the append-only file, which favors Redis.
func (s *brokerProcesses) launchRedis(ctx context.Context) error {
	return s.launch(ctx, []*exec.Cmd{exec.Command("redis-server",
		"--bind", "127.0.0.1", "--port", strconv.Itoa(s.ports[0]), "--dir", s.dir,
		"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--auto-aof-rewrite-percentage", "0")})
}

func (r *redisServer) start(ctx context.Context) error {
	err := r.launchRedis(ctx)
	if err != nil {
		return err
	}
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: r.addrs, DisableCache: true, ForceSingleClient: true})
	if err == nil {
		r.client = client
	}
	return err
}

// createTopic deletes the earlier topics, because Redis keeps all records in memory.
func (r *redisServer) createTopic(ctx context.Context, j *workloadRun) error {
	commands := rueidis.Commands{r.client.B().Flushall().Sync().Build()}
	for _, stream := range streamNames(j) {
		commands = append(commands, r.client.B().XgroupCreate().Key(stream).Group(redisGroup).Id("0").Mkstream().Build())
	}
	return r.pipeline(ctx, commands)
}

func (r *redisServer) pipeline(ctx context.Context, commands rueidis.Commands) error {
	for _, result := range r.client.DoMulti(ctx, commands...) {
		if err := result.Error(); err != nil {
			return err
		}
	}
	return nil
}

// openSender relies on the client to pipeline concurrent commands.
func (r *redisServer) openSender(j *workloadRun) (sendFunc, func() error, error) {
	streams := streamNames(j)
	return func(ctx context.Context, key, value []byte) error {
		add := r.client.B().Xadd().Key(streams[partitionForKey(key, j.Partitions)]).Id("*")
		return r.client.Do(ctx, add.FieldValue().FieldValue(redisField, rueidis.BinaryString(value)).Build()).Error()
	}, func() error { return nil }, nil
}

func (r *redisServer) consume(ctx context.Context, j *workloadRun) error {
	return consumeDeliveries(ctx, j, r.deliver)
}

func (r *redisServer) runHandlers(ctx context.Context, j *workloadRun, handler func(value []byte)) error {
	return r.deliver(ctx, j, func(_ int, value []byte) { handler(value) })
}

// deliver reads the next records while the acknowledgements of the previous ones are in flight.
func (r *redisServer) deliver(ctx context.Context, j *workloadRun, handler func(partition int, value []byte)) error {
	streams, unread := streamNames(j), slices.Repeat([]string{">"}, j.Partitions)
	acking, running := errgroup.WithContext(ctx)
	var readErr error
	for readErr == nil || rueidis.IsRedisNil(readErr) { // Nil means that no record has arrived in time.
		var batches map[string][]rueidis.XRangeEntry
		read := r.client.B().Xreadgroup().Group(redisGroup, "only").Count(1000).Block(1000).Streams().Key(streams...).Id(unread...)
		batches, readErr = r.client.Do(running, read.Build()).AsXRead()
		var acks rueidis.Commands
		for stream, entries := range batches {
			partition, ids := slices.Index(streams, stream), make([]string, len(entries))
			for i, entry := range entries {
				handler(partition, []byte(entry.FieldValues[redisField]))
				ids[i] = entry.ID
			}
			acks = append(acks, r.client.B().Xack().Key(stream).Group(redisGroup).Id(ids...).Build())
		}
		acking.Go(func() error { return r.pipeline(running, acks) })
	}
	if err := errors.Join(readErr, acking.Wait()); ctx.Err() == nil {
		return fmt.Errorf("read from Redis: %w", err)
	}
	return nil
}

func (r *redisServer) stop() error {
	if r.client != nil {
		r.client.Close()
	}
	return r.brokerProcesses.stop()
}

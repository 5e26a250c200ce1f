package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareWorkloads have a backlog that lasts Samsa for about -duration.
func shareWorkloads(prefix string, replicas int) []workload {
	row := func(name string, workers, maxRecords int, rate float64) workload {
		return workload{
			Name: prefix + ", " + name, ShareWorkers: workers, MaxRecords: maxRecords,
			Records: int(rate * runTime.Seconds() / float64(replicas)), ValueBytes: 100, Partitions: 2, Replicas: replicas,
		}
	}
	return []workload{
		row("1 worker, whole batches", 1, 0, 300_000),
		row("20 workers, whole batches", 20, 0, 300_000),
		row("20 workers, 10 records at a time", 20, 10, 45_000),
	}
}

// newShareKafka fsyncs the state of share groups. Its members get their assignments sooner than by default, which is not timed.
func newShareKafka(ctx context.Context, s setup) (cluster, error) {
	return newKafkaWith(ctx, s, fmt.Sprintf(`log.flush.interval.messages=1
share.coordinator.state.topic.replication.factor=%d
share.coordinator.state.topic.min.isr=%d
group.share.min.heartbeat.interval.ms=1000
group.share.heartbeat.interval.ms=1000
`, s.replicas, min(s.replicas, 2)))
}

// measureShareGroup lets the workers join, loads a backlog, and times them until all acknowledgements are confirmed.
func (f *kafkaClient) measureShareGroup(ctx context.Context, j *workloadRun, pids []int) (r rowResult, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if err := f.createTopic(ctx, j); err != nil {
		return r, err
	}
	// The batches have the default size of Java's producer.
	client, err := f.newClient(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(16<<10))
	if err != nil {
		return r, err
	}
	defer client.Close()
	if err := startAtEarliest(ctx, client, j.topic); err != nil {
		return r, err
	}
	workers := make([]*kgo.Client, j.ShareWorkers)
	for i := range workers {
		if workers[i], err = f.newShareWorker(j, fail); err != nil {
			return r, err
		}
		defer workers[i].Close()
	}
	if err := errors.Join(awaitShareMembers(ctx, client, j), loadKeyed(ctx, client, j)); err != nil {
		return r, err
	}
	var running sync.WaitGroup
	defer func() { fail(nil); running.Wait() }()
	return timeRow(pids, func() (int, error) {
		var confirmed atomic.Int64
		for _, w := range workers {
			running.Go(func() { fail(acceptRecords(ctx, w, j, &confirmed)) })
		}
		if <-ctx.Done(); !errors.Is(context.Cause(ctx), errComplete) {
			return 0, fmt.Errorf("consume, with %d records to read: %w", j.keyed.unread.Load(), context.Cause(ctx))
		}
		return j.Records, nil
	})
}

func (f *kafkaClient) newShareWorker(j *workloadRun, fail func(error)) (*kgo.Client, error) {
	opts := []kgo.Opt{
		kgo.ShareGroup(j.topic), kgo.ConsumeTopics(j.topic),
		// The client sends no acknowledgement while its next fetch waits, so a long wait would be all that is measured.
		kgo.FetchMaxWait(10 * time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				fail(fmt.Errorf("acknowledge: %w", err))
			}
		}),
	}
	if j.MaxRecords > 0 {
		opts = append(opts, kgo.ShareMaxRecords(int32(j.MaxRecords)), kgo.ShareMaxRecordsStrict())
	}
	return f.newClient(opts...)
}

// acceptRecords returns errComplete once the run's last acknowledgement is confirmed.
func acceptRecords(ctx context.Context, worker *kgo.Client, j *workloadRun, confirmed *atomic.Int64) error {
	for {
		fetches := worker.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for rec := range fetches.RecordsAll() {
			if _, err := j.keyed.verify(rec.Value); err != nil {
				return err
			}
		}
		worker.MarkAcks(kgo.AckAccept)
		if err := worker.FlushAcks(ctx); err != nil {
			return err
		}
		if confirmed.Add(int64(fetches.NumRecords())) == int64(j.Records) {
			return errComplete
		}
	}
}

func startAtEarliest(ctx context.Context, client *kgo.Client, group string) error {
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// awaitShareMembers waits until every worker has been assigned a partition.
func awaitShareMembers(ctx context.Context, client *kgo.Client, j *workloadRun) error {
	isUnassigned := func(m kadm.ShareGroupMember) bool { return len(m.Assignment) == 0 }
	for {
		groups, err := kadm.NewClient(client).DescribeShareGroups(ctx, j.topic)
		if members := groups[j.topic].Members; err == nil && len(members) == j.ShareWorkers && !slices.ContainsFunc(members, isUnassigned) {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("wait for the workers to join: %w", errors.Join(ctx.Err(), err))
		}
	}
}

func loadKeyed(ctx context.Context, client *kgo.Client, j *workloadRun) error {
	j.keyed = newKeyedRecords(j, 1)
	var failed kgo.FirstErrPromise
	for range j.Records {
		key, value := j.keyed.next(0)
		client.Produce(ctx, &kgo.Record{Topic: j.topic, Key: bytes.Clone(key), Value: bytes.Clone(value)}, failed.Promise())
	}
	j.keyed.finishSending()
	return failed.Err()
}

// A shareSystem serves Kafka's share groups.
type shareSystem interface {
	measureShareGroup(ctx context.Context, j *workloadRun, pids []int) (rowResult, error)
}

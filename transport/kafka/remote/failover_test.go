package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	failoverTopic      = "orders"
	failoverPartitions = 6
)

// TestApplicationSurvivesBrokerKillsOnKafka kills and restarts one of three brokers at a time, while
// producers, a group of consumers and a group of handlers are running.
func TestApplicationSurvivesBrokerKillsOnKafka(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	kafka := realkafka.Start(ctx, t, realkafka.Config{Brokers: 3, Properties: []string{
		"initial.broker.registration.timeout.ms=600000", // on a busy machine, the first broker waits long for the quorum
	}})
	k := &Kafka{AcceptWeaker: true}
	admin, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: kafka.Addrs(), Transport: k})
	require.NoError(t, err)
	defer admin.Close()
	require.NoError(t, admin.CreateTopic(ctx, samsa.TopicConfig{Name: failoverTopic, Partitions: failoverPartitions, Replicas: 3, MinISR: 2}))

	h := &history{t: t, results: make(map[int]sendResult), consumed: make(map[int]bool), handled: make(map[int]bool)}
	reading, stopReading := context.WithCancel(ctx)
	producing, stopProducing := context.WithCancel(ctx)
	var readers, producers sync.WaitGroup
	defer func() {
		stopProducing()
		stopReading()
		producers.Wait()
		readers.Wait()
	}()
	// The second producer gives up during a failover, so that some of its records fail.
	for _, timeout := range []time.Duration{5 * time.Minute, time.Second} {
		client := dial(ctx, t, kafka.Addrs())
		producers.Go(func() { h.produce(producing, client, timeout) })
		readers.Go(func() { h.consume(reading, client) })
		readers.Go(func() { h.handle(reading, client) })
	}

	h.awaitProgress(ctx)
	coordinatorOf := func(group string) func() int32 {
		return func() int32 {
			node, err := k.sharedConn.findCoordinator(ctx, groupKey(group))
			require.NoError(t, err)
			return node
		}
	}
	for _, victim := range []struct {
		role string
		node func() int32
	}{
		{"leader", func() int32 { return int32(awaitFullISR(ctx, t, admin).Partitions[0].Leader) - 1 }},
		{"coordinator of the consumers", coordinatorOf("consumers")},
		{"coordinator of the handlers", coordinatorOf("handlers")},
	} {
		broker, began := kafka.Brokers[victim.node()-1], time.Now()
		broker.Kill()
		h.awaitProgress(ctx)
		t.Logf("recovered %v after killing the %s", time.Since(began).Round(time.Second), victim.role)
		require.NoError(t, broker.Restart(ctx))
		t.Logf("restarted it after %v", time.Since(began).Round(time.Second))
		awaitFullISR(ctx, t, admin)
		h.awaitProgress(ctx)
	}

	stopProducing()
	producers.Wait()
	for _, group := range []string{"consumers", "handlers"} {
		eventually(ctx, t, "no lag in the group "+group, func() bool {
			info, err := admin.Group(group).Info(ctx)
			require.NoError(t, err)
			return len(info.Partitions) >= failoverPartitions && !slices.ContainsFunc(info.Partitions, func(p samsa.GroupPartition) bool { return p.Lag > 0 || p.End < 0 })
		})
	}
	stopReading()
	readers.Wait()
	h.verify(ctx, admin)
}

// eventually polls until cond holds.
func eventually(ctx context.Context, t *testing.T, what string, cond func() bool) {
	t.Helper()
	for !cond() {
		require.NoError(t, ctx.Err(), "waiting for %s", what)
		require.False(t, t.Failed())
		time.Sleep(200 * time.Millisecond)
	}
}

// awaitFullISR waits until every partition of every visible topic has a leader and three in-sync
// replicas, and describes the test's topic.
func awaitFullISR(ctx context.Context, t *testing.T, client *samsa.Client) (info samsa.TopicInfo) {
	eventually(ctx, t, "full ISRs", func() bool {
		for _, name := range append(unexported.KnownTopics(client), failoverTopic) {
			var err error
			info, err = client.Topic(name).Info(ctx)
			require.NoError(t, err)
			if slices.ContainsFunc(info.Partitions, func(p samsa.PartitionInfo) bool { return p.Leader == 0 || len(p.ISR) < 3 }) {
				return false
			}
		}
		return true
	})
	return info
}

// A history records what an application has observed. The value of each record is a unique serial
// number, which increases within each key.
type history struct {
	t *testing.T

	mu         sync.Mutex
	nextSerial int
	results    map[int]sendResult
	consumed   map[int]bool
	handled    map[int]bool
	// The highest serial number that each group has seen in each partition.
	newestConsumed, newestHandled [failoverPartitions]int
}

type sendResult struct {
	rec samsa.Record
	err error
}

func serialOf(rec samsa.Record) int {
	n, _ := strconv.Atoi(string(rec.Value))
	return n
}

func isPoison(serial int) bool { return serial%211 == 0 }

// produce sends bursts of small batches until ctx ends. It waits for the results of each burst, so
// that a slow machine builds up no backlog.
func (h *history) produce(ctx context.Context, client *samsa.Client, timeout time.Duration) {
	producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: timeout, BatchBytes: 150, Partitioner: samsa.Manual})
	if !assert.NoError(h.t, err) {
		return
	}
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		for i := range 60 {
			h.mu.Lock()
			h.nextSerial++
			serial := h.nextSerial
			h.mu.Unlock()
			key := i % (2 * failoverPartitions)
			rec := samsa.Record{Topic: failoverTopic, Partition: samsa.PartitionID(key / 2), Key: fmt.Append(nil, timeout, "/", key), Value: fmt.Append(nil, serial)}
			producer.SendAsync(context.WithoutCancel(ctx), rec, func(sent samsa.Record, err error) {
				if timeout > time.Minute {
					assert.NoError(h.t, err, "a failover must not fail the records of a patient producer")
				}
				h.mu.Lock()
				defer h.mu.Unlock()
				h.results[serial] = sendResult{sent, err}
			})
		}
		_ = producer.Flush(context.WithoutCancel(ctx)) // the callbacks have the errors
	}
}

func (h *history) consume(ctx context.Context, client *samsa.Client) {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "consumers", Topics: []string{failoverTopic}})
	if !assert.NoError(h.t, err) {
		return
	}
	for rec, err := range consumer.Records(ctx) {
		if assert.NoError(h.t, err) {
			h.observe(h.consumed, &h.newestConsumed, rec)
		}
	}
	assert.NoError(h.t, consumer.Close())
}

// handle runs handlers that fail the first attempt of some records, and every attempt of others.
func (h *history) handle(ctx context.Context, client *samsa.Client) {
	cfg := handle.Config{Group: "handlers", Topics: []string{failoverTopic}, Backoff: func(int) time.Duration { return 20 * time.Millisecond }}
	assert.NoError(h.t, handle.Run(ctx, client, cfg, func(ctx context.Context, rec samsa.Record) error {
		switch _, attempt := handle.Current(ctx); {
		case isPoison(serialOf(rec)):
			return handle.Permanent(errors.New("poison"))
		case serialOf(rec)%37 == 0 && attempt == 1:
			return errors.New("transient")
		}
		h.observe(h.handled, &h.newestHandled, rec)
		return nil
	}))
}

func (h *history) observe(seen map[int]bool, newest *[failoverPartitions]int, rec samsa.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	seen[serialOf(rec)], newest[rec.Partition] = true, max(newest[rec.Partition], serialOf(rec))
}

// awaitProgress waits until both groups have, in every partition, a record that has not been sent yet.
func (h *history) awaitProgress(ctx context.Context) {
	h.mu.Lock()
	target := h.nextSerial + 200
	h.mu.Unlock()
	eventually(ctx, h.t, "progress", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return min(slices.Min(h.newestConsumed[:]), slices.Min(h.newestHandled[:])) > target
	})
}

// verify compares the history with the records and dead letters that Kafka stores.
func (h *history) verify(ctx context.Context, client *samsa.Client) {
	t := h.t
	dead := make(map[int]bool)
	for letter, err := range handle.Letters(ctx, client, "handlers") {
		require.NoError(t, err)
		dead[serialOf(letter.Record)] = true
	}
	stored, newestByKey := make(map[int]samsa.Record), make(map[string]int)
	for _, p := range unexported.KnownPartitions(client, failoverTopic) {
		for rec, err := range p.Range(ctx, 0, -1) {
			require.NoError(t, err)
			serial := serialOf(rec)
			require.Greater(t, serial, newestByKey[string(rec.Key)], "key %s has a duplicate or reordered record at offset %d", rec.Key, rec.Offset)
			stored[serial], newestByKey[string(rec.Key)] = rec, serial
			require.True(t, h.consumed[serial], "the consumers skipped record %d", serial)
			require.Equal(t, isPoison(serial), dead[serial], "dead letter of record %d", serial)
			require.Equal(t, !isPoison(serial), h.handled[serial], "handling of record %d", serial)
		}
	}
	require.Equal(t, len(stored), len(h.consumed), "records were consumed and then lost")
	require.Len(t, h.results, h.nextSerial)
	counts := make(map[string]int)
	for serial, result := range h.results {
		rec, isStored := stored[serial]
		switch {
		case result.err == nil:
			require.True(t, isStored, "acknowledged record %d is lost", serial)
			require.Equal(t, result.rec.Offset, rec.Offset, "record %d", serial)
			counts["acknowledged"]++
		case errors.Is(result.err, samsa.ErrOutcomeUnknown):
			counts[fmt.Sprint("unknown, stored=", isStored)]++
		default:
			require.False(t, isStored, "record %d is stored, but failed with: %v", serial, result.err)
			counts["failed"]++
		}
	}
	require.Positive(t, counts["failed"], "the kills had no effect")
	t.Logf("records: %v; dead letters: %d", counts, len(dead))
}

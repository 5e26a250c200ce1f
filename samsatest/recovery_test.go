package samsatest_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// Leaders are killed repeatedly while a producer has several batches in flight. Each record must be
// in the log exactly once, in order, and at its acknowledged offset.
func TestRecordsAreWrittenOnceAcrossLeaderCrashes(t *testing.T) {
	sample.SkipInPlainRun(t)
	const killsPerSeed = 20
	kills := sample.Of(1000)
	for seed := range uint64((kills + killsPerSeed - 1) / killsPerSeed) {
		synctest.Test(t, func(t *testing.T) { killLeadersUnderLoad(t, seed, min(killsPerSeed, kills)) })
	}
}

func killLeadersUnderLoad(t *testing.T, seed uint64, kills int) {
	defer func() {
		if t.Failed() {
			t.Logf("seed %d", seed)
		}
	}()
	ctx, rng := t.Context(), rand.New(rand.NewPCG(seed, 0))
	c, err := samsatest.New(ctx, samsatest.Config{})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	client := c.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Replicas: 3}))
	require.NoError(t, c.WaitISR(ctx, topic, 3))
	for _, id := range c.Brokers() {
		c.Delay(0, id, time.Duration(rng.IntN(3))*time.Millisecond)
		c.Disk(id).Delay(200 * time.Microsecond)
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{BatchBytes: 1 << 10})
	require.NoError(t, err)

	loading, stop := context.WithCancel(ctx)
	var ackedOffsets []samsa.Offset // indexed by record number
	var firstFailure atomic.Value
	sent := make(chan int, 1)
	go func() {
		n, rng := 0, rand.New(rand.NewPCG(seed, 1))
		for ; loading.Err() == nil; n++ {
			number := n
			producer.SendAsync(ctx, samsa.Record{Topic: topic, Value: fmt.Appendf(nil, "%d %s", n, strings.Repeat("x", rng.IntN(300)))}, func(rec samsa.Record, err error) {
				if err != nil || len(ackedOffsets) != number {
					firstFailure.CompareAndSwap(nil, fmt.Sprintf("record %d after %d: %v", number, len(ackedOffsets), err))
				}
				ackedOffsets = append(ackedOffsets, rec.Offset) // callbacks run in order, as there is one partition
			})
			if n%5 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
		sent <- n
	}()
	for range kills {
		time.Sleep(time.Duration(20+rng.IntN(80)) * time.Millisecond)
		leader, err := c.Leader(ctx, topic, 0)
		require.NoError(t, err)
		require.NoError(t, c.Kill(leader))
		time.Sleep(time.Duration(rng.IntN(50)) * time.Millisecond)
		require.NoError(t, c.Restart(ctx, leader))
		require.NoError(t, c.WaitISR(ctx, topic, 3))
	}
	stop()
	n := <-sent
	require.NoError(t, producer.Close())
	require.Nil(t, firstFailure.Load())
	require.Len(t, ackedOffsets, n)

	reader, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: topic}}})
	require.NoError(t, err)
	next := 0
	for rec, err := range reader.Records(ctx) {
		require.NoError(t, err)
		number, _, _ := strings.Cut(string(rec.Value), " ")
		require.Equal(t, fmt.Sprint(next), number)
		require.Equal(t, ackedOffsets[next], rec.Offset)
		if next++; next == n {
			break
		}
	}
	info, err := client.Topic(topic).Partition(0).Info(ctx)
	require.NoError(t, err)
	require.EqualValues(t, n, info.End)
}

// All brokers crash before one of them has learned of its new replica. That replica is created
// late, and must not be treated as having lost data.
func TestISRRecoversWhenAllCrashBeforeReplicaIsCreated(t *testing.T) {
	for _, durability := range []samsa.Durability{samsa.Synced, samsa.Replicated, samsa.Unsynced} {
		t.Run(durability.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				defer cancel()
				c := samsatest.Start(t, 3)
				client := c.Client()
				time.Sleep(time.Second) // let each broker record that its directory is new
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: topic, Durability: durability}))
				isolated := client.Cluster().Controller%3 + 1
				c.Isolate(isolated)
				require.NoError(t, client.AddPartitions(ctx, topic, 2))
				require.NoError(t, c.KillAll())
				c.Heal()
				for _, id := range c.Brokers() {
					require.NoError(t, c.Restart(ctx, id))
				}
				require.NoError(t, c.WaitISR(ctx, topic, 3))
			})
		})
	}
}

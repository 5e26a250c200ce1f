package scenario

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/samsatest"
)

// All disks sync slowly. A group is created, a second member joins, and both consume with one
// commit per second. No member loses its partitions, unless the commits before a revocation take
// longer than the rebalance timeout.
func TestGroupWorksOnSlowDisks(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		for _, sync := range []time.Duration{100 * time.Millisecond, 1700 * time.Millisecond, 5 * time.Second} {
			if sample.Of(2) < 2 && sync < time.Second {
				continue
			}
			t.Run(fmt.Sprintf("%d brokers, %v", brokers, sync), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { runGroupOnSlowDisks(t, brokers, sync) })
			})
		}
	}
}

func runGroupOnSlowDisks(t *testing.T, brokers int, sync time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	cluster := samsatest.Start(t, brokers)
	client := cluster.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 2}))
	for _, id := range cluster.Brokers() {
		cluster.Disk(id).Delay(sync)
		defer cluster.Disk(id).Delay(0)
	}
	var lost atomic.Int32
	got := make(chan samsa.Record, 100)
	read := func() {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{
			Group: "g", Topics: []string{"t"}, OnLost: func([]samsa.TopicPartition) { lost.Add(1) },
		})
		require.NoError(t, err)
		go func() {
			for rec, err := range consumer.Records(ctx) {
				if err != nil {
					return
				}
				got <- rec
			}
		}()
	}
	read()
	sendToEachPartition(t, ctx, client, "t", 2)
	<-got
	<-got
	began := time.Now()
	read()
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
	require.Less(t, time.Since(began), time.Minute+10*sync)
	for range 20 {
		sendToEachPartition(t, ctx, client, "t", 2)
		<-got
		<-got
		time.Sleep(3 * time.Second)
	}
	if sync < 5*time.Second {
		require.Zero(t, lost.Load())
	}
}

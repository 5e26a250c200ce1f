package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A hundred groups must each receive every record as soon as it is written. If the broker fails to
// wake a delayed fetch, that group receives the record much later or never.
func TestNoGroupWaitsForAvailableRecord(t *testing.T) {
	for seed := range sample.Of(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { requirePromptDelivery(t, 1+2*(seed%2), 100) })
		})
	}
}

func requirePromptDelivery(t *testing.T, brokers, groups int) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client := samsatest.Start(t, brokers).Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: trafficTopic, Partitions: 3}))
	read := make(chan int, groups)
	for g := range groups {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: fmt.Sprint("g", g), Topics: []string{trafficTopic}, Start: samsa.StartEarliest})
		require.NoError(t, err)
		go func() {
			for _, err := range consumer.Records(ctx) {
				if err != nil {
					return
				}
				read <- g
			}
		}()
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for n := range 60 {
		time.Sleep([]time.Duration{0, time.Millisecond, 500 * time.Millisecond}[n%3]) // 500 ms is just when a delayed fetch expires
		_, err := producer.Send(ctx, samsa.Record{Topic: trafficTopic, Key: fmt.Append(nil, n)})
		require.NoError(t, err)
		timeout := 100 * time.Millisecond
		if n < 10 { // some groups are still joining
			timeout = 10 * time.Second
		}
		over := time.After(timeout)
		for left := range groups {
			select {
			case <-read:
			case <-over:
				t.Fatalf("record %d: %d groups have not read it after %v", n, groups-left, timeout)
			}
		}
	}
}

package samsatest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/transporttest"
)

func TestSocketTransportPassesConformanceSuite(t *testing.T) {
	sample.Heavy(t)
	transporttest.Run(t, func(*testing.T) transport.Transport { return newSocketTransport(transport.NewNetwork()) })
}

// A cluster behaves the same over TCP as in memory, including under faults.
func TestClusterOverTCPSurvivesAKill(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
	defer cancel()
	c, err := New(ctx, Config{TCP: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()
	require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 1, Replicas: 3, MinISR: 2}))
	p, err := c.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	send := func(n byte) {
		_, err := p.Send(ctx, samsa.Record{Topic: "orders", Value: []byte{n}})
		require.NoError(t, err)
	}
	send(0)
	leader, err := c.Leader(ctx, "orders", 0)
	require.NoError(t, err)
	require.NoError(t, c.Kill(leader))
	send(1)
	require.NoError(t, c.Restart(ctx, leader))
	require.NoError(t, c.WaitISR(ctx, "orders", 3))
	send(2)

	reader, err := c.Client().NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "orders"}}})
	require.NoError(t, err)
	next := byte(0)
	for rec, err := range reader.Records(ctx) {
		require.NoError(t, err)
		require.Equal(t, next, rec.Value[0])
		if next++; next == 3 {
			break
		}
	}
}

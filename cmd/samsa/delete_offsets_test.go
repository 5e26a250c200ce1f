package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

func TestDeleteOffsetsOfRunningGroupAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, cli := startVirtualCluster(t, 1)
		cli.mustRun("topic create orders -partitions 2")
		cli.mustRun("topic create rides")
		require.NoError(t, cluster.Client().Group("mail").Reset(t.Context(), samsa.StartEarliest, "orders", "rides"))
		consumer, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"rides"}})
		require.NoError(t, err)
		defer func() { _ = consumer.Close() }()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		for range consumer.Records(ctx) {
		}

		cli.requireExit(1, "group is not empty", "group delete-offsets mail orders rides")
		cli.requireExit(2, "Add -yes", "group delete-offsets mail orders")
		require.Contains(t, cli.mustRun("group show mail"), "orders/1")
		require.Contains(t, cli.mustRun("group delete-offsets mail orders -yes"), "offsets deleted: 2\n")
		require.NotContains(t, cli.mustRun("group show mail"), "orders")
	})
}

func TestDeleteOffsetsOfStoppedGroupWarnsOfWaitingRecords(t *testing.T) {
	t.Run("in the wait log", func(t *testing.T) { requireWarningOfWaitingRecord(t, time.Hour) })
	t.Run("in the commit", func(t *testing.T) { requireWarningOfWaitingRecord(t, 20*time.Second) })
}

func requireWarningOfWaitingRecord(t *testing.T, delay time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		cluster, cli := startVirtualCluster(t, 1)
		cli.mustRun("topic create orders")
		producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "orders"})
		require.NoError(t, err)
		require.NoError(t, producer.Close())
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		postpone := func(context.Context, samsa.Record) error { return handle.Later(delay, errors.New("not yet")) }
		require.NoError(t, handle.Run(ctx, cluster.Client(), handle.Config{Group: "mail", Topics: []string{"orders"}}, postpone))

		cli.requireExit(2, "the handlers have 1 waiting record there", "group delete-offsets mail orders")
	})
}

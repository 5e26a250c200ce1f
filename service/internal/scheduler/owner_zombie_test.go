package scheduler

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// A zombie is an owner that is never told when its consumer loses the partition.
func TestZombieCannotDeliverOnATimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, n := t.Context(), namesOf("orders")
		cluster := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: n.topic}}})
		client := cluster.Client()
		sender, stop := startWatching(t, client)
		job := Request{Record: samsa.Record{Topic: n.topic, Value: []byte("a")}, ID: "a", Due: time.Now().Add(time.Hour)}
		require.NoError(t, sender.Send(ctx, job))
		stop()

		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: n.group, Topics: []string{n.commands}, Manual: true})
		require.NoError(t, err)
		go consumer.Poll(ctx, 1)
		time.Sleep(time.Minute)
		zombie, err := New(client, slog.New(slog.DiscardHandler), 0)
		require.NoError(t, err)
		ids, _ := n.lookUp(zombie.router)
		ended := make(chan error, 1)
		go func() { ended <- newCandidate(zombie, n).own(ctx, consumer, ids, nil) }()
		time.Sleep(time.Minute)
		info, err := client.Group(n.group).Info(ctx)
		require.NoError(t, err)

		startWatching(t, client)
		time.Sleep(time.Minute)
		require.NoError(t, client.Group(n.group).Evict(ctx, info.Members[0].ID))
		time.Sleep(30 * time.Minute)
		require.Empty(t, consumer.Assigned())
		require.Empty(t, ended)
		time.Sleep(time.Hour)
		cluster.WaitIdle(t)
		var delivered []string
		for rec, err := range client.Topic(n.topic).Partition(0).Range(ctx, 0, -1) {
			require.NoError(t, err)
			delivered = append(delivered, string(rec.Value))
		}
		require.Equal(t, []string{"a"}, delivered)
		require.Error(t, <-ended)
	})
}

// startWatching returns a service that delivers the jobs of all topics, until stop is called or the test ends.
func startWatching(t *testing.T, client *samsa.Client) (s *Service, stop func()) {
	s, err := New(client, slog.New(slog.DiscardHandler), 0)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	go s.Watch(ctx)
	stop = func() {
		cancel()
		s.Close()
	}
	t.Cleanup(stop)
	return s, stop
}

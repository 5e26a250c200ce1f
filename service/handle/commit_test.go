package handle

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// The runner still has state for a partition that is not assigned to it. It must drop that
// partition and commit the others.
func TestCommitDropsLostPartitions(t *testing.T) {
	ctx := t.Context()
	broker, err := samsa.Open(ctx, samsa.Config{})
	require.NoError(t, err)
	defer func() { require.NoError(t, broker.Close()) }()
	client := broker.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(ctx, samsa.Record{Topic: "orders"})
	require.NoError(t, err)

	cfg, err := Config{Group: "mail", Topics: []string{"orders"}}.withDefaults()
	require.NoError(t, err)
	r := newRunner(&member{cfg: cfg, client: client, tickers: newTickers(time.Second), handlerCtx: ctx}, resources{})
	r.consumer, err = client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Manual: true})
	require.NoError(t, err)
	_, err = r.consumer.Poll(ctx, 1)
	require.NoError(t, err)

	var states []*partitionState
	for _, topic := range []string{"cars", "orders"} {
		s := r.assignment.addPartition(samsa.Position{TopicPartition: samsa.TopicPartition{Topic: topic}, Offset: -1})
		s.window.Take(s.dispatch.wakeupAt, 0, 0, &window.Item{})
		states = append(states, s)
	}
	require.ErrorIs(t, r.committer.commitPositions(ctx), samsa.ErrNotAssigned)
	require.True(t, states[0].isGone())
	require.ErrorIs(t, states[0].ctx.Err(), context.Canceled)
	require.False(t, states[1].isGone())
	require.NoError(t, r.committer.commitPositions(ctx))

	// The jobs that a former owner rejects may be those of its successor. Deleting them from this
	// nil log would panic.
	stale, entry := backlog.NewReplay(0, backlog.Takeover{TopicID: [16]byte{1}}, backlog.NewBudget()), new(backlog.Payload).Entry()
	require.NoError(t, stale.Apply(0, entry.Key, entry.Value, nil))
	lost := r.assignment.addPartition(samsa.Position{TopicPartition: states[0].tp})
	require.ErrorIs(t, r.assignment.opener.deleteRejectedJobs(lost, &openedWaitLog{replay: stale}, lost.wait.takeover), samsa.ErrNotAssigned)

	got, err := r.consumer.Committed(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 0, got[0].Offset)
	require.NotEmpty(t, got[0].Metadata)
}

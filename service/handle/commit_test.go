package handle

import (
	"context"
	"log/slog"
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
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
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
		s := r.assignment.addPartition(samsa.Position{Topic: topic, Offset: -1})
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

// addUnassigned adds a partition that has a position to commit, but that the consumer does not own.
func (f *openerFixture) addUnassigned(topic string, p samsa.PartitionID) *partitionState {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.assignment.addPartition(samsa.Position{Topic: topic, Partition: p})
	s.commits.forceCommit()
	return s
}

func TestCommitTimeoutDoublesUpToRebalanceTimeoutUntilSuccess(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		for _, want := range []time.Duration{20 * time.Second, 40 * time.Second, time.Minute} {
			f.addUnassigned("cars", 0)
			require.Error(f, f.committer.commitPositions(f.Context()))
			require.Equal(f, want, f.committer.timeout)
		}
		f.assign(ordersPosition(0)).commits.forceCommit()
		require.NoError(f, f.committer.commitPositions(f.Context()))
		require.Equal(f, baseCommitTimeout, f.committer.timeout)
	})
}

func TestPendingCommitsAreSortedByTopicAndPartition(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		states := []*partitionState{f.addUnassigned("b", 0), f.addUnassigned("a", 1), f.addUnassigned("a", 0)}
		pending, err := f.committer.pendingCommits(states)
		require.NoError(f, err)
		var got []samsa.TopicPartition
		for _, d := range pending {
			got = append(got, d.partition.tp)
		}
		require.Equal(f, []samsa.TopicPartition{{Topic: "a"}, {Topic: "a", Partition: 1}, {Topic: "b"}}, got)
	})
}

func TestCommitterLogsFailureOfPeriodicCommit(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.cfg.Logger = slog.New(slog.NewTextHandler(f, &slog.HandlerOptions{Level: slog.LevelDebug}))
		f.addUnassigned("cars", 0)
		ctx, cancel := context.WithTimeout(f.Context(), 3*time.Second)
		defer cancel()
		f.committer.run(ctx)
		f.requireLogged("commit failed.*cars")
	})
}

func TestCommitKeepsOwnedPartitionThatPrecedesLostOne(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		kept := f.assign(ordersPosition(3))
		kept.commits.forceCommit()
		lost := f.addUnassigned("refunds", 0)
		require.ErrorIs(f, f.committer.commitPositions(f.Context()), samsa.ErrNotAssigned)
		require.True(f, lost.isGone())
		require.False(f, kept.isGone())
		require.EqualValues(f, 3, f.committed().Offset)
	})
}

func TestCommitPassesOffsetsThatTheConsumerHasSkipped(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.assign(ordersPosition(3))
		require.NoError(f, f.consumer.Seek(ordersPartition, 7))
		require.NoError(f, f.committer.commitPositions(f.Context()))
		require.EqualValues(f, 7, f.committed().Offset)
	})
}

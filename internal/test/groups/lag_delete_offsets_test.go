package groups

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

func TestRunningGroupForgetsTopicThatItNoLongerReads(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		f.create("orders", 1)
		f.create("tenant-1", 1)
		f.consume(samsa.StartEarliest, "order*")()
		f.consume(samsa.StartEarliest, "tenant-*")
		f.fill("orders")
		time.Sleep(time.Minute)
		cfg := health.Config{Client: f.client, StallAfter: 30 * time.Second}
		problems := health.Check(f.Context(), cfg).Problems
		require.Len(f, problems, 1)
		require.Contains(f, problems[0].Remedy, "`samsa group delete-offsets mail orders`")

		rewind := samsa.Position{Topic: "orders"}
		require.ErrorIs(f, f.group.Commit(f.Context(), rewind), samsa.ErrGroupNotEmpty)
		err := f.group.Commit(f.Context(), deletion("orders"), deletion("tenant-1"))
		require.ErrorIs(f, err, samsa.ErrGroupNotEmpty)
		require.ErrorContains(f, err, `reads topic "tenant-1"`)
		require.ErrorIs(f, f.group.Delete(f.Context()), samsa.ErrGroupNotEmpty)
		f.requireLag(map[string]int{"orders": 1, "tenant-1": 0})

		require.NoError(f, f.group.Commit(f.Context(), deletion("orders")))
		f.requireLag(map[string]int{"tenant-1": 0})
		require.Empty(f, health.Check(f.Context(), cfg).Problems)
	})
}

func (f *lagFixture) handle(topic string, result error) (stop func()) {
	return f.background(func(ctx context.Context) {
		cfg := handle.Config{Group: "mail", Topics: []string{topic}}
		assert.NoError(f, handle.Run(ctx, f.client, cfg, func(context.Context, samsa.Record) error { return result }))
	})
}

func TestOffsetsOfWaitingRecordsAreNotDeleted(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		f.create("orders", 1)
		f.create("rides", 1)
		f.fill("orders")
		f.handle("orders", handle.Later(time.Minute, errors.New("not yet")))()
		stop := f.handle("rides", nil)
		err := f.group.Commit(f.Context(), deletion("orders"))
		require.ErrorIs(f, err, samsa.ErrGroupNotEmpty)
		require.ErrorContains(f, err, `topic "orders" has waiting records`)
		stop()

		time.Sleep(time.Minute)
		f.handle("orders", nil)()
		f.handle("rides", nil)
		require.NoError(f, f.group.Commit(f.Context(), deletion("orders")), "the record is finished")
	})
}

func TestOffsetsOfJobsThatTheCommitOmitsAreNotDeleted(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		f.create("orders", 1)
		f.create("rides", 1)
		f.fill("orders")
		f.handle("orders", handle.Later(time.Hour, errors.New("not yet")))()
		require.NoError(f, f.group.Reset(f.Context(), samsa.StartLatest, "orders"))
		f.handle("rides", nil)
		require.ErrorContains(f, f.group.Commit(f.Context(), deletion("orders")), `topic "orders" has waiting records`)
	})
}

func TestOffsetsOfQueuedRecordsAreNotDeleted(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		queues := []string{topics.RequeueTopic("mail"), topics.ForwardTopic("mail", "orders"), topics.InboxTopic("mail"), topics.TimerTopic("mail")}
		for _, topic := range queues {
			f.create(topic, 1)
			f.fill(topic)
		}
		require.NoError(f, f.group.Reset(f.Context(), samsa.StartEarliest, queues...))
		f.create("rides", 1)
		stop := f.consume(samsa.StartEarliest, "rides")
		for _, topic := range queues {
			require.ErrorContains(f, f.group.Commit(f.Context(), deletion(topic)), "has waiting records")
		}
		stop()
		require.NoError(f, f.group.Commit(f.Context(), deletion(queues[0])), "a stopped group accepts any commit")
	})
}

func TestPatternProtectsOffsetsOfTopicThatItSkips(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		skipped := topics.ControlTopic("tenant")
		f.create(skipped, 1)
		require.NoError(f, f.group.Reset(f.Context(), samsa.StartEarliest, skipped))
		stop := f.consume(samsa.StartEarliest, "tenant**")
		require.ErrorIs(f, f.group.Commit(f.Context(), deletion(skipped)), samsa.ErrGroupNotEmpty)
		stop()
		require.NoError(f, f.group.Commit(f.Context(), deletion(skipped)))
	})
}

func TestStoppedGroupHasLagInPartitionWhoseOffsetWasDeleted(t *testing.T) {
	for _, subscription := range []string{"orders", "order*"} {
		t.Run(subscription, func(t *testing.T) {
			withLagFixture(t, func(f *lagFixture) {
				f.create("orders", 3)
				f.create("rides", 2)
				f.fill("orders")
				f.fill("rides")
				f.consume(samsa.StartEarliest, "rides")()
				f.consume(samsa.StartEarliest, subscription)()

				require.NoError(f, f.group.Commit(f.Context(), deletion("orders"), deletion("rides")))
				f.requireLag(map[string]int{"orders": 1, "rides": 0}) // the group no longer subscribes to rides
				f.fill("orders")
				require.NoError(f, f.cluster.Kill(1))
				require.NoError(f, f.cluster.Restart(f.Context(), 1))
				time.Sleep(10 * time.Second)
				f.requireLag(map[string]int{"orders": 4, "rides": 0})

				f.consume(samsa.StartEarliest, subscription)()
				f.requireLag(map[string]int{"orders": 0, "rides": 0})
			})
		})
	}
}

package requests

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestResetWithoutTopicsOmitsANewTopicThatTheClientMayNotRead(t *testing.T) {
	withACLFixture(t, func(t *testing.T, f *aclFixture) {
		create := func(name string) {
			require.NoError(t, f.root.CreateTopic(f.ctx, samsa.TopicConfig{Name: name, Partitions: 1}))
			f.grant(onTopic(samsa.ACLDescribe, name))
		}
		create("tenant-1")
		f.grant(onGroup(samsa.ACLRead, "mail"), onTopic(samsa.ACLRead, "tenant-1"))
		consumer, err := f.alice.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"tenant-*"}, Start: samsa.StartLatest})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(f.ctx, 10*time.Second)
		defer cancel()
		_, err = consumer.Poll(ctx, 1)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, consumer.Close())
		create("tenant-2")
		create("tenant-3")
		f.grant(onTopic(samsa.ACLRead, "tenant-3"))

		mail := f.alice.Group("mail")
		positions, err := mail.Positions(f.ctx, samsa.StartLatest)
		require.NoError(t, err)
		require.Len(t, positions, 2)
		require.Equal(t, []string{"tenant-1", "tenant-3"}, []string{positions[0].Topic, positions[1].Topic})
		require.NoError(t, mail.Reset(f.ctx, samsa.StartLatest))

		require.NoError(t, f.root.Group("mail").Reset(f.ctx, samsa.StartLatest))
		require.ErrorIs(t, mail.Reset(f.ctx, samsa.StartLatest), samsa.ErrDenied, "a topic with offsets is never omitted")
	})
}

package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// One of two consumers hangs while processing a record. An operator evicts it, and the other
// consumer gets all partitions. The evicted consumer finds out through OnLost and a failed commit,
// and rejoins when its loop body returns.
func TestEvictReassignsPartitionsOfHungMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 4}))
		lost := make(chan []samsa.TopicPartition, 1)
		hanging, err := client.NewConsumer(samsa.ConsumerConfig{
			Group: "g", Topics: []string{"t"}, Client: "slow", OnLost: func(ps []samsa.TopicPartition) { lost <- ps },
		})
		require.NoError(t, err)
		done := make(chan struct{})
		commit := make(chan error, 1)
		go func() {
			for rec, err := range hanging.Records(ctx) {
				if err != nil {
					return
				}
				select {
				case <-done: // no longer hanging
				default:
					<-done
					commit <- hanging.Commit(ctx, rec)
				}
			}
		}()
		other := startGroupReader(ctx, t, client, samsa.ConsumerConfig{})
		require.NoError(t, c.WaitAssigned(ctx, "g", 2))
		synctest.Wait()
		for _, p := range hanging.Assigned() {
			sendToPartition(ctx, t, client, "t", int(p.Partition), "v")
		}
		time.Sleep(time.Minute)
		require.Len(t, other.Assigned(), 2)

		g := client.Group("g")
		info, err := g.Info(ctx)
		require.NoError(t, err)
		for _, m := range info.Members {
			if m.Client == "slow" {
				require.NoError(t, g.Evict(ctx, m.ID))
			}
		}
		time.Sleep(time.Second)
		require.Len(t, other.Assigned(), 4, "the other member has all partitions a second later")
		time.Sleep(2 * time.Minute)
		require.Len(t, other.Assigned(), 4, "the other member keeps them while the loop body hangs")
		require.NoError(t, c.WaitLagZero(ctx, "g"))

		close(done)
		require.ErrorIs(t, <-commit, samsa.ErrNotAssigned)
		require.Len(t, <-lost, 2)
		time.Sleep(time.Second)
		require.Len(t, hanging.Assigned(), 2, "the evicted member has rejoined")
		require.Len(t, other.Assigned(), 2)
	})
}

func TestEvictRejectsUnknownGroupOrMember(t *testing.T) {
	ctx := testContext(t)
	client := openSingleBroker(ctx, t)
	require.ErrorIs(t, client.Group("g").Evict(ctx, "m"), samsa.ErrUnknownGroup)
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	member, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}, Client: "host-a"})
	require.NoError(t, err)
	short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	_, err = member.Poll(short, 1) // joins the group
	require.ErrorIs(t, err, context.DeadlineExceeded)
	for _, id := range []string{"", "host-a", "\x1b[31m"} {
		err = client.Group("g").Evict(ctx, id)
		require.ErrorIs(t, err, samsa.ErrUnknownMember)
		require.ErrorContains(t, err, "host-a (", "the error lists the members")
		require.NotContains(t, err.Error(), "\x1b")
	}
	require.NoError(t, member.Close())
	require.ErrorIs(t, client.Group("g").Evict(ctx, "host-a"), samsa.ErrUnknownMember)
}

package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// produceToTwoPartitions creates a topic with two partitions, and sends 10 records to each, one per
// minute.
func produceToTwoPartitions(t *testing.T, client *samsa.Client, topic string) {
	t.Helper()
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: topic, Partitions: 2}))
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	for i := range 10 {
		for p := range samsa.PartitionID(2) {
			_, err := producer.Send(t.Context(), samsa.Record{Topic: topic, Partition: p, Value: fmt.Append(nil, i)})
			require.NoError(t, err)
		}
		time.Sleep(time.Minute)
	}
	require.NoError(t, producer.Close())
}

// joinAndCommitAll returns a new group member that has read and committed 20 records.
func joinAndCommitAll(t *testing.T, client *samsa.Client, name, topic string) *samsa.Consumer {
	t.Helper()
	member, err := client.NewConsumer(samsa.ConsumerConfig{Group: name, Topics: []string{topic}, Client: "host-a"})
	require.NoError(t, err)
	for got := 0; got < 20; {
		recs, err := member.Poll(t.Context(), 20)
		require.NoError(t, err)
		require.NoError(t, member.Commit(t.Context(), recs...))
		got += len(recs)
	}
	return member
}

// committedOffsets returns a group's committed offsets in partition order.
func committedOffsets(t *testing.T, g *samsa.Group) (all []samsa.Offset) {
	t.Helper()
	info, err := g.Info(t.Context())
	require.NoError(t, err)
	for _, p := range info.Partitions {
		all = append(all, p.Committed)
	}
	return all
}

func TestGroupResetRequiresEmptyGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 3).Client()
		begun := time.Now()
		produceToTwoPartitions(t, client, "orders")
		member := joinAndCommitAll(t, client, "mail", "orders")
		mail := client.Group("mail")
		info, err := mail.Info(ctx)
		require.NoError(t, err)

		for what, change := range map[string]func() error{
			"Reset":  func() error { return mail.Reset(ctx, samsa.StartEarliest) },
			"Delete": func() error { return mail.Delete(ctx) },
			"Commit": func() error {
				return mail.Commit(ctx, samsa.Position{Topic: "orders"})
			},
		} {
			err := change()
			require.ErrorIs(t, err, samsa.ErrGroupNotEmpty, what)
			require.ErrorContains(t, err, `samsa: group "mail": `, what)
			require.ErrorContains(t, err, "host-a ("+info.Members[0].ID+")", what)
		}
		require.Equal(t, []samsa.Offset{10, 10}, committedOffsets(t, mail))
		require.NoError(t, member.Close())

		middle, err := mail.Positions(ctx, samsa.StartAt(begun.Add(4*time.Minute)))
		require.NoError(t, err)
		require.Equal(t, []samsa.Position{
			{Topic: "orders", Partition: 0, Offset: 4, Epoch: -1},
			{Topic: "orders", Partition: 1, Offset: 4, Epoch: -1},
		}, middle)
		require.Equal(t, []samsa.Offset{10, 10}, committedOffsets(t, mail), "Positions changes nothing")
		for _, c := range []struct {
			start samsa.Start
			want  samsa.Offset
		}{{samsa.StartEarliest, 0}, {samsa.StartLatest, 10}, {samsa.StartAt(begun.Add(7 * time.Minute)), 7}} {
			require.NoError(t, mail.Reset(ctx, c.start))
			require.Equal(t, []samsa.Offset{c.want, c.want}, committedOffsets(t, mail))
		}

		middle[1].Offset = -1
		require.NoError(t, mail.Commit(ctx, middle...))
		require.Equal(t, []samsa.Offset{4, -1}, committedOffsets(t, mail), "-1 deletes a commit")
		require.NoError(t, mail.Commit(ctx))
		require.Equal(t, []samsa.Offset{4, -1}, committedOffsets(t, mail), "an empty commit changes nothing")
	})
}

// Commit metadata is only valid for its offset: the handler runner stores there which records it
// has completed. Reset must therefore clear it.
func TestGroupResetClearsCommitMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		produceToTwoPartitions(t, client, "orders")
		mail, tp := client.Group("mail"), samsa.TopicPartition{Topic: "orders", Partition: 1}
		committed := func() samsa.Position {
			member, err := client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Manual: true})
			require.NoError(t, err)
			defer func() { require.NoError(t, member.Close()) }()
			_, err = member.Poll(ctx, 1)
			require.NoError(t, err)
			got, err := member.Committed(ctx, tp)
			require.NoError(t, err)
			return got[0]
		}
		want := samsa.Position{TopicPartition: tp, Offset: 3, Epoch: -1, Metadata: "done: 5"}
		require.NoError(t, mail.Commit(ctx, want))
		want.Epoch = 0 // the leader's replaces an unknown one
		require.Equal(t, want, committed())
		require.NoError(t, mail.Reset(ctx, samsa.StartEarliest))
		require.Equal(t, samsa.Position{TopicPartition: tp, Epoch: -1}, committed())
	})
}

func TestGroupDeleteRemovesOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 3).Client()
		produceToTwoPartitions(t, client, "orders")
		require.NoError(t, joinAndCommitAll(t, client, "mail", "orders").Close())
		mail := client.Group("mail")
		require.NoError(t, mail.Delete(ctx))
		_, err := mail.Info(ctx)
		require.ErrorIs(t, err, samsa.ErrUnknownGroup)
		names, err := client.Groups(ctx)
		require.NoError(t, err)
		require.Empty(t, names)
		require.ErrorIs(t, mail.Delete(ctx), samsa.ErrUnknownGroup)
		require.ErrorIs(t, mail.Reset(ctx, samsa.StartEarliest), samsa.ErrUnknownGroup, "no topic is named or known")

		again := joinAndCommitAll(t, client, "mail", "orders") // reads all records again
		require.NoError(t, again.Close())
	})
}

func TestGroupCommitAndResetRejectInvalidPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		produceToTwoPartitions(t, client, "orders")
		tp := func(topic string, p samsa.PartitionID) samsa.TopicPartition {
			return samsa.TopicPartition{Topic: topic, Partition: p}
		}
		mail := client.Group("mail")
		require.ErrorIs(t, mail.Reset(ctx, samsa.StartEarliest, "none"), samsa.ErrUnknownTopic)
		require.ErrorIs(t, mail.Commit(ctx, samsa.Position{TopicPartition: tp("none", 0)}), samsa.ErrUnknownTopic)
		require.ErrorIs(t, mail.Commit(ctx, samsa.Position{TopicPartition: tp("orders", 2)}), samsa.ErrUnknownPartition)
		require.ErrorIs(t, mail.Commit(ctx, samsa.Position{TopicPartition: tp("orders", 0), Offset: -2}), samsa.ErrOutOfRange)
		large := samsa.Position{TopicPartition: tp("orders", 0), Metadata: string(make([]byte, 4097))}
		require.ErrorIs(t, mail.Commit(ctx, large), samsa.ErrTooLarge)
		require.ErrorIs(t, client.Group("").Reset(ctx, samsa.StartEarliest, "orders"), samsa.ErrUnknownGroup)

		require.NoError(t, mail.Reset(ctx, samsa.StartLatest, "orders"), "Reset can create a group")
		require.Equal(t, []samsa.Offset{10, 10}, committedOffsets(t, mail))
		ended, cancel := context.WithCancel(ctx)
		cancel()
		require.ErrorIs(t, mail.Reset(ended, samsa.StartLatest, "orders"), context.Canceled)
	})
}

// Client.Groups lists the groups of all coordinators.
func TestClientListsGroupsOfAllCoordinators(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		names, err := client.Groups(ctx)
		require.NoError(t, err)
		require.Empty(t, names, "no group exists yet")
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic}))
		want := []string{"a", "b", "c", "d", "e", "f"}
		for _, name := range want {
			member, err := client.NewConsumer(samsa.ConsumerConfig{Group: name, Topics: []string{ordersTopic}})
			require.NoError(t, err)
			defer func() { require.NoError(t, member.Close()) }()
			short, cancel := context.WithTimeout(ctx, time.Second)
			_, err = member.Poll(short, 1) // joins the group
			require.ErrorIs(t, err, context.DeadlineExceeded)
			cancel()
		}
		names, err = client.Groups(ctx)
		require.NoError(t, err)
		require.Equal(t, want, names)
		leader, err := c.Leader(ctx, "__consumer_offsets", 0)
		require.NoError(t, err)
		require.NoError(t, c.Kill(leader))
		names, err = client.Groups(ctx)
		require.NoError(t, err)
		require.Equal(t, want, names, "the remaining brokers coordinate the groups")
	})
}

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

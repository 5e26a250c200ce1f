package scenario

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// fillTwoPartitions creates a topic with two partitions, and sends 10 records to each, one per
// minute.
func fillTwoPartitions(t *testing.T, client *samsa.Client, topic string) {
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
		fillTwoPartitions(t, client, "orders")
		member := joinAndCommitAll(t, client, "mail", "orders")
		mail := client.Group("mail")
		info, err := mail.Info(ctx)
		require.NoError(t, err)

		for what, change := range map[string]func() error{
			"Reset":  func() error { return mail.Reset(ctx, samsa.StartEarliest) },
			"Delete": func() error { return mail.Delete(ctx) },
			"Commit": func() error {
				return mail.Commit(ctx, samsa.Position{TopicPartition: samsa.TopicPartition{Topic: "orders"}})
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
			{TopicPartition: samsa.TopicPartition{Topic: "orders", Partition: 0}, Offset: 4, Epoch: -1},
			{TopicPartition: samsa.TopicPartition{Topic: "orders", Partition: 1}, Offset: 4, Epoch: -1},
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
		require.Equal(t, []samsa.Offset{4}, committedOffsets(t, mail), "-1 deletes a commit")
		require.NoError(t, mail.Commit(ctx))
		require.Equal(t, []samsa.Offset{4}, committedOffsets(t, mail), "an empty commit changes nothing")
	})
}

// Commit metadata is only valid for its offset: the handler runner stores there which records it
// has completed. Reset must therefore clear it.
func TestGroupResetClearsCommitMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		fillTwoPartitions(t, client, "orders")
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
		require.Equal(t, want, committed())
		require.NoError(t, mail.Reset(ctx, samsa.StartEarliest))
		require.Equal(t, samsa.Position{TopicPartition: tp, Epoch: -1}, committed())
	})
}

func TestGroupDeleteRemovesOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 3).Client()
		fillTwoPartitions(t, client, "orders")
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
		fillTwoPartitions(t, client, "orders")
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

func TestGroupAdminCallsRequirePermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, network, allowed := t.Context(), transport.NewNetwork(), samsa.OpDescribe
		broker, err := samsa.Open(ctx, samsa.Config{Addr: "a", Transport: network, Authorize: func(r samsa.Request) error {
			if r.Operation != allowed {
				return errors.New("not on the list")
			}
			return nil
		}})
		require.NoError(t, err)
		defer func() { require.NoError(t, broker.Close()) }()
		fillTwoPartitions(t, broker.Client(), "orders")
		require.NoError(t, joinAndCommitAll(t, broker.Client(), "mail", "orders").Close())

		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		defer func() { require.NoError(t, client.Close()) }()
		_, err = client.Group("mail").Positions(ctx, samsa.StartLatest)
		require.NoError(t, err)
		require.ErrorIs(t, client.Group("mail").Reset(ctx, samsa.StartLatest), samsa.ErrDenied)
		require.ErrorIs(t, client.Group("mail").Delete(ctx), samsa.ErrDenied)
		_, err = rangeOffsets(ctx, client.Topic("orders").Partition(0), 0, -1)
		require.ErrorIs(t, err, samsa.ErrDenied)
	})
}

package handle_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestDeadLettersOfDifferentPartitionsShareACommit(t *testing.T) {
	withBrokers(t, 1, func(f *fixture) {
		const partitions, fsync = 12, 10 * time.Millisecond
		f.createTopics(samsa.TopicConfig{Name: "orders", Partitions: partitions})
		producer, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		defer producer.Close()
		for p := range samsa.PartitionID(partitions) {
			_, err := producer.Send(f.Context(), samsa.Record{Topic: "orders", Partition: p, Value: []byte("a")})
			require.NoError(t, err)
		}
		release := make(chan struct{})
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			<-release
			return rejectingHandler(ctx, rec)
		})
		time.Sleep(2500 * time.Millisecond)

		f.cluster.Disk(1).Delay(fsync)
		close(release)
		time.Sleep(partitions*fsync - 1) // separate commits alone would take longer
		f.requireLogged(partitions, "record became a dead letter")
	})
}

func TestDeniedCommitOfOneTopicDoesNotHoldUpTheDeadLettersOfAnother(t *testing.T) {
	withBrokers(t, 1, func(f *fixture) {
		release := make(map[string]chan struct{})
		admin := f.cluster.Broker(1).Client()
		grant := func(topic string) samsa.Grant {
			return samsa.Grant{Principal: "ANONYMOUS", May: samsa.MayHandle, Name: topic, Group: "mail"}
		}
		for _, topic := range []string{"orders", "refunds"} {
			f.createTopics(samsa.TopicConfig{Name: topic})
			f.send(topic, "a")
			require.NoError(t, admin.Grant(f.Context(), grant(topic)))
			release[topic] = make(chan struct{})
		}
		require.NoError(t, admin.EnforceACLs(f.Context(), true))
		f.startHandlers(mailGroupConfig("orders", "refunds"), func(ctx context.Context, rec samsa.Record) error {
			<-release[rec.Topic]
			return rejectingHandler(ctx, rec)
		})
		time.Sleep(2500 * time.Millisecond)

		require.NoError(t, admin.Revoke(f.Context(), grant("refunds")))
		for _, topic := range []string{"refunds", "orders"} {
			close(release[topic])
			time.Sleep(100 * time.Millisecond)
		}
		letters := listDeadLetters(t, f.Context(), admin)
		require.Len(t, letters, 1)
		require.Equal(t, "orders", letters[0].Record.Topic)
	})
}

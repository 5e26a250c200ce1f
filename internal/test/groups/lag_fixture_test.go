package groups

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/health"
)

// A lagFixture is a broker in virtual time, and the group "mail".
type lagFixture struct {
	*testing.T
	cluster  *samsatest.Cluster
	client   *samsa.Client
	group    *samsa.Group
	producer *samsa.Producer
}

func withLagFixture(t *testing.T, test func(*lagFixture)) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 1)
		producer, err := c.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		test(&lagFixture{t, c, c.Client(), c.Client().Group("mail"), producer})
	})
}

func (f *lagFixture) create(topic string, partitions int) {
	require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: topic, Partitions: partitions}))
}

// fill sends one record to each partition of a topic.
func (f *lagFixture) fill(topic string) {
	var records []samsa.Record
	for _, p := range unexported.KnownPartitions(f.client, topic) {
		records = append(records, samsa.Record{Topic: topic, Partition: p.ID(), Key: []byte("k"), Value: []byte("1")})
	}
	_, err := f.producer.SendAll(f.Context(), records)
	require.NoError(f, err)
}

// background calls do until stop is called or the test ends, and gives it time to commit.
func (f *lagFixture) background(do func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(f.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		do(ctx)
	}()
	stop = func() {
		cancel()
		<-done
	}
	f.Cleanup(stop)
	time.Sleep(10 * time.Second)
	return stop
}

func (f *lagFixture) consume(start samsa.Start, topics ...string) (stop func()) {
	consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: topics, Start: start})
	require.NoError(f, err)
	return f.background(func(ctx context.Context) {
		defer func() { _ = consumer.Close() }()
		for range consumer.Records(ctx) {
		}
	})
}

// requireLag checks the lag by topic, both in Group.Info and in a health check.
func (f *lagFixture) requireLag(want map[string]int) {
	f.Helper()
	info, err := f.group.Info(f.Context())
	require.NoError(f, err)
	report := health.Check(f.Context(), health.Config{Client: f.client})
	require.Len(f, report.Groups, 1)
	for _, partitions := range [][]samsa.GroupPartition{info.Partitions, report.Groups[0].Partitions} {
		got := make(map[string]int)
		for _, p := range partitions {
			got[p.Topic] += int(p.Lag)
		}
		require.Equal(f, want, got)
	}
}

func deletion(topic string) samsa.Position {
	return samsa.Position{Topic: topic, Offset: -1}
}

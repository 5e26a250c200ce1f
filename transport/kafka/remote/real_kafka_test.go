package remote

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/realkafka"
	"github.com/stretchr/testify/require"
)

func TestClientSuitePassesOnKafka(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	keyAndCert, trusted := selfSignedCert(t)
	broker := realkafka.Start(ctx, t, realkafka.Config{KeyAndCert: keyAndCert}).Brokers[0]
	addrs := []string{broker.Addr}
	runClientSuite(ctx, t, addrs)
	t.Run("static member away", func(t *testing.T) {
		client := dial(ctx, t, addrs)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "away", Topics: []string{"instances"}, InstanceID: "pod-1"})
		require.NoError(t, err)
		require.NoError(t, errors.Join(errorOf(consumer.Poll(ctx, 1)), consumer.Close()))
		info, err := client.Group("away").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, "pod-1", info.Members[0].InstanceID)
		require.True(t, info.Members[0].Away)
	})
	t.Run("classic group", func(t *testing.T) { testClassicGroup(ctx, t, addrs, dial(ctx, t, addrs)) })
	t.Run("deleted offset", func(t *testing.T) { testLagAfterDeletedOffset(ctx, t, addrs, dial(ctx, t, addrs)) })
	t.Run("timestamps", func(t *testing.T) { testTimestampSettings(ctx, t, dial(ctx, t, addrs)) })
	t.Run("replaced config", func(t *testing.T) { testReplaceTopicConfig(ctx, t, dial(ctx, t, addrs)) })
	t.Run("every method", func(t *testing.T) { testEveryMethod(ctx, t, dial(ctx, t, addrs)) })
	t.Run("waiting records", func(t *testing.T) { testHandlersKeepWaitingRecords(ctx, t, dial(ctx, t, addrs)) })
	t.Run("pause", func(t *testing.T) { testPause(ctx, t, dial(ctx, t, addrs), dial(ctx, t, addrs)) })
	t.Run("job control", func(t *testing.T) { testJobControl(ctx, t, dial(ctx, t, addrs), dial(ctx, t, addrs)) })
	t.Run("secure", func(t *testing.T) {
		testTLSAndSASL(ctx, t, []string{broker.TLSAddr}, trusted, "SASL_AUTHENTICATION_FAILED")
	})
	t.Run("rides", func(t *testing.T) {
		out, err := exec.CommandContext(ctx, "go", "run", "./rides", "-brokers", broker.Addr).CombinedOutput()
		require.NoError(t, err, "%s", out)
	})
	t.Run("restart", func(t *testing.T) { testBrokerRestart(ctx, t, broker) })
}

// BenchmarkReadBesideIdleConsumersOnKafka reads 10 MB while other consumers of the same client wait
// for records at the same broker. The time must not depend on their number.
func BenchmarkReadBesideIdleConsumersOnKafka(b *testing.B) {
	ctx := b.Context()
	addrs := realkafka.Start(ctx, b, realkafka.Config{}).Addrs()
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: &Kafka{AcceptWeaker: true}})
	require.NoError(b, err)
	defer client.Close()
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "quiet"}))
	require.NoError(b, client.CreateTopic(ctx, samsa.TopicConfig{Name: "busy"}))
	const records, size = 10_000, 1000
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(b, err)
	_, err = producer.SendAll(ctx, slices.Repeat([]samsa.Record{{Topic: "busy", Value: make([]byte, size)}}, records))
	require.NoError(b, err)
	read := func(b *testing.B) {
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"busy"}, AllPartitions: true})
		require.NoError(b, err)
		for n := 0; n < records; {
			got, err := consumer.Poll(ctx, records)
			require.NoError(b, err)
			n += len(got)
		}
		require.NoError(b, consumer.Close())
	}
	for began := time.Now(); time.Since(began) < 3*time.Second; { // warms up the broker's JIT compiler
		read(b)
	}
	for _, idle := range []int{0, 4, 64} {
		b.Run(fmt.Sprint("idle=", idle), func(b *testing.B) {
			startIdleConsumers(b, client, "quiet", idle)
			b.SetBytes(records * size)
			for b.Loop() {
				read(b)
			}
		})
	}
}

// testBrokerRestart kills and restarts Kafka while a producer is sending. Every record must be
// stored exactly once and in order, and the consumer must recover by itself.
func testBrokerRestart(ctx context.Context, t *testing.T, broker *realkafka.Broker) {
	client := dial(ctx, t, []string{broker.Addr})
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "restart"}))
	p, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 3 * time.Minute})
	require.NoError(t, err)
	c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "restart", Topics: []string{"restart"}})
	require.NoError(t, err)
	const n = 20_000
	read := make(chan error, 1)
	begun := make(chan struct{})
	go func() {
		next := 0
		for next < n {
			records, err := c.Poll(ctx, 1000)
			if err != nil {
				read <- err
				return
			}
			for _, rec := range records {
				if int(rec.Offset) >= next { // records may repeat if the last commit was lost
					next = int(rec.Offset) + 1
				}
			}
			if next > 1000 && begun != nil {
				close(begun)
				begun = nil
			}
		}
		read <- nil
	}()
	started := begun
	for i := range n {
		p.SendAsync(ctx, samsa.Record{Topic: "restart", Value: fmt.Append(nil, i)}, nil)
		if i == n/2 {
			<-started
			broker.Kill()
			require.NoError(t, broker.Restart(ctx))
		}
	}
	require.NoError(t, p.Flush(ctx))
	requireConsecutiveValues(ctx, t, client, "restart", n)
	require.NoError(t, <-read)
	require.NoError(t, c.Close())
}

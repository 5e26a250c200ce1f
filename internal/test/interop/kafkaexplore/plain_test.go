package kafkaexplore

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
)

func TestRedeliverRepeatsTheRecordsOfKafkaClients(t *testing.T) {
	for name, run := range map[string]service{"franz": billing.onFranz, "franz_consumer_protocol": billing.onConsumerProtocol, "kafkago": billing.onKafkaGo, "sarama": billing.onSarama} {
		check := func(t *testing.T) {
			c, db := kafkatest.Setup(t, "orders", "invoices"), newStore()
			endpoint, err := c.Endpoint(c.Client())
			require.NoError(t, err)
			c.Go(t, func(ctx context.Context) error { return run(billing{kafka: endpoint, save: db.add}, ctx) })
			c.Seed(t, "orders", samsatest.Record{Key: "a", Value: "+"})
			c.WaitIdle(t)
			db.require(t, "a", "+")
			c.Redeliver(t, "billing", "orders")
			db.require(t, "a", "++")
		}
		t.Run("real_"+name, func(t *testing.T) {
			skipIfUnsupported(t, realTime)
			check(t)
		})
		if strings.HasPrefix(name, "franz") {
			t.Run(name, func(t *testing.T) {
				skipIfUnsupported(t, kafkatest.Exploration{})
				synctest.Test(t, check)
			})
		}
	}
}

func TestWaitIdleWaitsASecondForAConnectedFranzClient(t *testing.T) {
	skipIfUnsupported(t, kafkatest.Exploration{})
	synctest.Test(t, func(t *testing.T) {
		c, db := kafkatest.Setup(t, "orders", "invoices"), newStore()
		endpoint, err := c.Endpoint(c.Client())
		require.NoError(t, err)
		c.Seed(t, "orders", samsatest.Record{Key: "a", Value: "+"})
		connect := func() {
			conn, err := endpoint.Dial(t.Context(), "tcp", "")
			require.NoError(t, err)
			t.Cleanup(func() { conn.Close() })
			synctest.Wait()
		}
		connect()
		began := time.Now()
		c.WaitIdle(t)
		require.InDelta(t, 1.1, time.Since(began).Seconds(), 0.1, "it may be a producer")

		connect()
		c.Go(t, func(ctx context.Context) error {
			time.Sleep(900 * time.Millisecond)
			return billing{kafka: endpoint, save: db.add}.onFranz(ctx)
		})
		c.WaitIdle(t)
		db.require(t, "a", "+")
	})
}

func TestWaitIdleGivesUpOnADeployedFranzClientThatNeverCommits(t *testing.T) {
	skipIfUnsupported(t, kafkatest.Exploration{})
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		billsAll(func(b billing, ctx context.Context) error { return b.onFranzWith(ctx, kgo.DisableAutoCommit()) }, "")(t, kafkatest.Setup(t))
		require.InDelta(t, 61, time.Since(began).Seconds(), 1)
	})
}

func TestStartInABubbleFailsInsteadOfHanging(t *testing.T) {
	if !isSubprocess() {
		require.Contains(t, runFailing(t, t.Name()), "use kafkatest.Setup and Endpoint.Dial")
		return
	}
	synctest.Test(t, func(t *testing.T) {
		kafkatest.Start(t, 1)
		time.Sleep(time.Second)
	})
}

// Each of these sends a record, reads and commits it in a group, and closes its clients.
var groupTests = map[string]func(b *testing.B, addr string){
	"franz": func(b *testing.B, addr string) {
		client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
		require.NoError(b, err)
		defer client.Close()
		require.NoError(b, client.ProduceSync(b.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
		require.Equal(b, 1, client.PollFetches(b.Context()).NumRecords())
		require.NoError(b, client.CommitUncommittedOffsets(b.Context()))
	},
	"kafkago": func(b *testing.B, addr string) {
		transport := new(kafka.Transport)
		defer transport.CloseIdleConnections()
		writer := &kafka.Writer{Addr: kafka.TCP(addr), Transport: transport, Topic: "orders", BatchSize: 1, RequiredAcks: kafka.RequireAll}
		defer writer.Close()
		require.NoError(b, writer.WriteMessages(b.Context(), kafka.Message{Value: []byte("tea")}))
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{addr}, GroupID: "billing", Topic: "orders", MaxWait: 100 * time.Millisecond})
		defer reader.Close()
		_, err := reader.ReadMessage(b.Context())
		require.NoError(b, err)
	},
	"sarama": func(b *testing.B, addr string) {
		cfg := sarama.NewConfig()
		cfg.Producer.Return.Successes = true
		cfg.Consumer.Offsets.Initial = sarama.OffsetOldest
		producer, err := sarama.NewSyncProducer([]string{addr}, cfg)
		require.NoError(b, err)
		defer producer.Close()
		_, _, err = producer.SendMessage(&sarama.ProducerMessage{Topic: "orders"})
		require.NoError(b, err)
		group, err := sarama.NewConsumerGroup([]string{addr}, "billing", cfg)
		require.NoError(b, err)
		defer group.Close()
		require.NoError(b, group.Consume(b.Context(), []string{"orders"}, claimFunc(func(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
			s.MarkMessage(<-c.Messages(), "")
			return nil
		})))
	},
}

// An iteration runs its cleanups at its own end.
type iteration struct {
	testing.TB
	cleanups []func()
}

func (i *iteration) Cleanup(fn func()) { i.cleanups = append(i.cleanups, fn) }

// BenchmarkGroupTest measures a plain test of a group with each client, on kafkatest and on kfake.
//
//	go test -C internal/test/interop -tags synctests ./kafkaexplore -run - -bench GroupTest
func BenchmarkGroupTest(b *testing.B) {
	for name, test := range groupTests {
		b.Run(name+"/samsa", func(b *testing.B) {
			for b.Loop() {
				t := &iteration{TB: b}
				test(b, kafkatest.Setup(t, "orders").Addr())
				for _, fn := range slices.Backward(t.cleanups) {
					fn()
				}
			}
		})
		b.Run(name+"/kfake", func(b *testing.B) {
			for b.Loop() {
				c := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
				test(b, c.ListenAddrs()[0])
				c.Close()
			}
		})
	}
}

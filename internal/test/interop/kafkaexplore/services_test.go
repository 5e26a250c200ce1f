package kafkaexplore

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/samsalog/samsa/transport/kafka/kafkatest"
)

// A billing service saves each order, and sends an invoice with the same key.
type billing struct {
	kafka   *kafkatest.Endpoint
	save    func(ctx context.Context, key, value []byte) error
	variant string // most are bugs
}

func (b billing) franzOptions() []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(b.kafka.Addrs()...), kgo.Dialer(b.kafka.Dial), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders")}
}

func (b billing) onFranz(ctx context.Context) error { return b.onFranzWith(ctx) }

func (b billing) onConsumerProtocol(ctx context.Context) error {
	return b.onFranzWith(ctx, kgo.ServerSideBalancer())
}

func (b billing) onFranzWith(ctx context.Context, options ...kgo.Opt) error {
	client, err := kgo.NewClient(append(b.franzOptions(), options...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		for _, order := range client.PollFetches(ctx).Records() {
			if err := b.save(ctx, order.Key, order.Value); err != nil {
				return err
			}
			invoice := &kgo.Record{Topic: "invoices", Key: order.Key}
			if b.variant == "async" {
				client.Produce(ctx, invoice, nil)
			} else if err := client.ProduceSync(ctx, invoice).FirstErr(); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropsWorkAtRevoke cancels its request when it loses any partition, and goes on with the next record.
func (b billing) dropsWorkAtRevoke(ctx context.Context) error {
	var cancelRequest atomic.Pointer[context.CancelFunc]
	save := b.save
	b.save = func(ctx context.Context, key, value []byte) error {
		ctx, cancel := context.WithCancel(ctx)
		cancelRequest.Store(&cancel)
		_ = save(ctx, key, value)
		return nil
	}
	return b.onFranzWith(ctx, kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) {
		if cancel := cancelRequest.Load(); cancel != nil {
			(*cancel)()
		}
	}))
}

func (b billing) inTransactions(ctx context.Context) error {
	session, err := kgo.NewGroupTransactSession(append(b.franzOptions(), kgo.TransactionalID(rand.Text()))...)
	if err != nil {
		return err
	}
	defer session.Close()
	for ctx.Err() == nil {
		orders := session.PollFetches(ctx).Records()
		if err := session.Begin(); err != nil {
			return err
		}
		for _, order := range orders {
			if err := b.save(ctx, order.Key, order.Value); err != nil {
				return err
			}
			if err := session.ProduceSync(ctx, &kgo.Record{Topic: "invoices", Key: order.Key}).FirstErr(); err != nil {
				return err
			}
		}
		if _, err := session.End(ctx, kgo.TryCommit); err != nil {
			return err
		}
	}
	return nil
}

func (b billing) onKafkaGo(ctx context.Context) error {
	cfg := kafka.ReaderConfig{Brokers: b.kafka.Addrs(), GroupID: "billing", Topic: "orders"}
	if b.variant != "no dialer" {
		cfg.Dialer = &kafka.Dialer{DialFunc: b.kafka.Dial}
	}
	if b.variant == "background requests" {
		cfg.CommitInterval, cfg.MaxWait, cfg.WatchPartitionChanges = time.Second, time.Second, true
	}
	reader := kafka.NewReader(cfg)
	defer reader.Close()
	// Like most services, this one leaks the goroutines of its transport.
	writer := &kafka.Writer{Addr: kafka.TCP(b.kafka.Addrs()...), Transport: &kafka.Transport{Dial: b.kafka.Dial}, Topic: "invoices"}
	defer writer.Close()
	switch b.variant {
	case "no acks":
	case "leader ack":
		writer.RequiredAcks = kafka.RequireOne
	default:
		writer.RequiredAcks = kafka.RequireAll
	}
	next := reader.FetchMessage
	if b.variant == "commit first" {
		next = reader.ReadMessage
	}
	for {
		order, err := next(ctx)
		if err != nil {
			return err
		}
		if err := b.save(ctx, order.Key, order.Value); err != nil {
			return err
		}
		if err := writer.WriteMessages(ctx, kafka.Message{Key: order.Key}); err != nil && b.variant != "ignored error" {
			return err
		}
		if err := reader.CommitMessages(ctx, order); err != nil {
			return err
		}
	}
}

type claimFunc func(sarama.ConsumerGroupSession, sarama.ConsumerGroupClaim) error

func (claimFunc) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (claimFunc) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (f claimFunc) ConsumeClaim(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
	return f(s, c)
}

func (b billing) onSarama(ctx context.Context) error {
	cfg := sarama.NewConfig()
	cfg.Producer.Return.Successes = true
	cfg.Producer.RequiredAcks = sarama.WaitForAll
	if b.variant != "newest" {
		cfg.Consumer.Offsets.Initial = sarama.OffsetOldest
	}
	if b.variant == "sticky" {
		cfg.Consumer.Group.Rebalance.GroupStrategies = []sarama.BalanceStrategy{sarama.NewBalanceStrategySticky()}
	}
	cfg.Consumer.Offsets.AutoCommit.Enable = b.variant != "manual commit"
	producer, err := sarama.NewSyncProducer(b.kafka.Addrs(), cfg)
	if err != nil {
		return err
	}
	defer producer.Close()
	group, err := sarama.NewConsumerGroup(b.kafka.Addrs(), "billing", cfg)
	if err != nil {
		return err
	}
	defer group.Close()
	bill := func(s sarama.ConsumerGroupSession, order *sarama.ConsumerMessage) error {
		if err := b.save(ctx, order.Key, order.Value); err != nil {
			return err
		}
		if _, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: "invoices", Key: sarama.ByteEncoder(order.Key)}); err != nil {
			return err
		}
		s.MarkMessage(order, "")
		if b.variant == "manual commit" {
			s.Commit()
		}
		return nil
	}
	handler := claimFunc(func(s sarama.ConsumerGroupSession, c sarama.ConsumerGroupClaim) error {
		var workers sync.WaitGroup
		defer workers.Wait()
		for order := range c.Messages() {
			if b.variant == "workers" {
				workers.Go(func() {
					for bill(s, order) != nil && ctx.Err() == nil {
					}
				})
			} else if err := bill(s, order); err != nil {
				return err
			}
		}
		return nil
	})
	for {
		if err := group.Consume(ctx, []string{"orders"}, handler); err != nil || ctx.Err() != nil || b.variant == "one session" {
			return err
		}
	}
}

package kafka_test

import (
	"context"
	"fmt"
	"log"
	"net"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/twmb/franz-go/pkg/kgo"
)

func ExampleListen() {
	if err := serveKafka(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// tea
}

func serveKafka(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		return err
	}
	defer broker.Close()
	if err := broker.Client().EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}); err != nil {
		return err
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	l, err := kafka.Listen(kafka.Config{Client: broker.Client(), Listener: listener})
	if err != nil {
		return err
	}
	defer l.Close()

	client, err := kgo.NewClient(kgo.SeedBrokers(l.Addr()), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, kgo.StringRecord("tea")).FirstErr(); err != nil {
		return err
	}
	for rec, err := range broker.Client().Topic("orders").Partition(0).Records(ctx, 0) {
		if err != nil {
			return err
		}
		fmt.Printf("%s\n", rec.Value)
		break
	}
	return nil
}

// This is the configuration from docs/kafka/clients.md for a listener that other machines can reach.
var _ = func(broker *samsa.Broker, listener net.Listener) (*kafka.Listener, error) {
	l, err := kafka.Listen(kafka.Config{
		Client:    broker.Client(),
		Listener:  listener,         // from net.Listen("tcp", ":9092")
		Advertise: "b.example:9092", // the address that clients dial
		Peers:     map[samsa.BrokerID]string{1: "a.example:9092", 2: "b.example:9092", 3: "c.example:9092"},
		TLS:       tlsConfig,
		Secrets:   secrets, // by user, from kafka.NewSecret
	})
	return l, err
}

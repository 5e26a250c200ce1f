package samsa_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
)

// This example copies a topic in upper case. Each record is copied exactly once, although the first
// attempt fails after it has sent its output.
func ExampleTransactor() {
	if err := shoutOnce(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// TEA
	// CAKE
}

func shoutOnce(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := errors.Join(client.EnsureTopic(ctx, samsa.TopicConfig{Name: "quiet"}), client.EnsureTopic(ctx, samsa.TopicConfig{Name: "loud"})); err != nil {
		return err
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "shouters", Topics: []string{"quiet"}, Manual: true})
	if err != nil {
		return err
	}
	transactor, err := client.NewTransactor(samsa.TransactorConfig{Consumer: consumer})
	if err != nil {
		return err
	}
	err = transactor.Do(ctx, func(tx *samsa.Tx) error {
		return tx.Send(samsa.Record{Topic: "quiet", Value: []byte("tea")}, samsa.Record{Topic: "quiet", Value: []byte("cake")})
	})
	if err != nil {
		return err
	}

	errHiccup := errors.New("hiccup")
	for _, result := range []error{errHiccup, nil, nil} {
		recs, err := consumer.Poll(ctx, 1)
		if err != nil {
			return err
		}
		err = transactor.Do(ctx, func(tx *samsa.Tx) error {
			return errors.Join(tx.Send(samsa.Record{Topic: "loud", Value: bytes.ToUpper(recs[0].Value)}), tx.Flush(), result)
		})
		if err != nil && !errors.Is(err, errHiccup) {
			return err
		}
	}

	for rec, err := range client.Topic("loud").Partition(0).Range(ctx, 0, -1) {
		if err != nil {
			return err
		}
		fmt.Println(string(rec.Value))
	}
	return nil
}

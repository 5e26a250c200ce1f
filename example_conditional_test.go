package samsa_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"

	"github.com/samsalog/samsa"
)

// This example keeps an account as a log of changes. Three withdrawals race, and the account is
// never overdrawn, because each is stored only if it has seen all earlier changes.
func ExampleProducer_SendIf() {
	if err := raceWithdrawals(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Unordered output:
	// balance 100
	// balance 60
	// balance 20
	// declined
}

func raceWithdrawals(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "account", Retention: -1}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	account := client.Topic("account").Partition(0)
	if err := changeBalance(ctx, producer, account, 100); err != nil {
		return err
	}
	results := make(chan error)
	for range 3 {
		go func() { results <- changeBalance(ctx, producer, account, -40) }()
	}
	return errors.Join(<-results, <-results, <-results)
}

func changeBalance(ctx context.Context, producer *samsa.Producer, account *samsa.Partition, amount int) error {
	from, end, err := account.Bounds(ctx)
	if err != nil {
		return err
	}
	for balance := 0; ; {
		for rec, err := range account.Range(ctx, from, end.Offset) {
			if err != nil {
				return err
			}
			change, err := strconv.Atoi(string(rec.Value))
			if err != nil {
				return err
			}
			balance += change
		}
		if balance+amount < 0 {
			fmt.Println("declined")
			return nil
		}
		_, err := producer.SendIf(ctx, end, []samsa.Record{{Value: []byte(strconv.Itoa(amount))}})
		if conflict, ok := errors.AsType[*samsa.ConflictError](err); ok {
			from, end = end.Offset, conflict.End // read the rival's changes, and decide again
			continue
		}
		if err == nil {
			fmt.Println("balance", balance+amount)
		}
		return err
	}
}

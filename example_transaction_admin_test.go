package samsa_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
)

// This example finds a transaction that holds back the readers of a topic, looks at its records, and
// aborts it. An operator would do so from another process.
func ExampleClient_AbortTransaction() {
	if err := abortStuckTransaction(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// billing of host-a is open in [{invoices 0}]
	// uncommitted: 1 tea
	// aborted: true
}

func abortStuckTransaction(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "invoices"}); err != nil {
		return err
	}
	transactor, err := client.NewTransactor(samsa.TransactorConfig{ID: "billing", Client: "host-a"})
	if err != nil {
		return err
	}
	err = transactor.Do(ctx, func(tx *samsa.Tx) error {
		if err := errors.Join(tx.Send(samsa.Record{Topic: "invoices", Value: []byte("1 tea")}), tx.Flush()); err != nil {
			return err
		}
		return inspectAndAbort(ctx, client)
	})
	fmt.Println("aborted:", errors.Is(err, samsa.ErrAborted))
	return nil
}

func inspectAndAbort(ctx context.Context, client *samsa.Client) error {
	unfinished, err := client.Transactions(ctx)
	if err != nil {
		return err
	}
	oldest := unfinished[0]
	fmt.Println(oldest.ID, "of", oldest.Client, "is", oldest.Status, "in", oldest.Partitions)

	partition := client.Topic("invoices").Partition(0)
	info, err := partition.Info(ctx)
	if err != nil {
		return err
	}
	for rec, err := range partition.ReadUncommitted().Range(ctx, info.Stable, info.HighWatermark) {
		if err != nil {
			return err
		}
		fmt.Printf("uncommitted: %s\n", rec.Value)
	}
	return client.AbortTransaction(ctx, oldest.ID)
}

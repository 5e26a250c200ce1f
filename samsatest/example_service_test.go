package samsatest_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// The service runBilling has a handler that sends an invoice for each order.
func ExampleSetup() {
	t := new(exampleT) // in a test, use its *testing.T
	defer t.end()

	cluster := samsatest.Setup(t, "orders", "invoices")
	cluster.Go(t, func(ctx context.Context) error { return runBilling(ctx, cluster.Client()) })
	samsatest.SeedValues(t, cluster, orders, Order{Item: "tea"})
	cluster.WaitIdle(t)
	fmt.Printf("%+v\n", samsatest.CollectValues(t, cluster, invoices, 1))
	// Output: [{Item:tea}]
}

// Redelivery shows that runBilling is not idempotent: the customer gets a second invoice.
func ExampleCluster_Redeliver() {
	t := new(exampleT) // in a test, use its *testing.T
	defer t.end()

	cluster := samsatest.Setup(t, "orders", "invoices")
	cluster.Go(t, func(ctx context.Context) error { return runBilling(ctx, cluster.Client()) })
	samsatest.SeedValues(t, cluster, orders, Order{Item: "tea"})
	cluster.Redeliver(t, "billing", "orders")
	fmt.Printf("%+v\n", samsatest.CollectValues(t, cluster, invoices, 1))
	// Output: [{Item:tea} {Item:tea}]
}

func ExampleCluster_FailNextSend() {
	t := new(exampleT) // in a test, use its *testing.T
	defer t.end()

	cluster := samsatest.Setup(t, "orders")
	producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{})
	if err != nil {
		t.Fatalf("%v", err)
	}
	cluster.FailNextSend(t, "orders", samsatest.ResponseLost)
	_, err = producer.Send(context.Background(), samsa.Record{Topic: "orders", Value: []byte("tea")})
	fmt.Println("outcome unknown:", errors.Is(err, samsa.ErrOutcomeUnknown))
	fmt.Println("stored:", len(cluster.Collect(t, "orders", 0)))
	// Output:
	// outcome unknown: true
	// stored: 1
}

func ExampleCluster_FailNextCommit() {
	t := new(exampleT) // in a test, use its *testing.T
	defer t.end()

	cluster := samsatest.Setup(t, "orders")
	cluster.Seed(t, "orders", samsatest.Record{Value: "tea"})
	consumer, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "billing", Topics: []string{"orders"}, Manual: true})
	if err != nil {
		t.Fatalf("%v", err)
	}
	recs, err := consumer.Poll(context.Background(), 1)
	if err != nil {
		t.Fatalf("%v", err)
	}
	cluster.FailNextCommit(t, "billing", samsatest.Rejected)
	fmt.Println(consumer.Commit(context.Background(), recs...))
	// Output: samsa: commit of group billing: failure injected by samsatest
}

func ExampleCluster_RunCleanup() {
	t := new(exampleT) // in a test, use its *testing.T
	defer t.end()

	cluster := samsatest.SetupConfig(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "prices", Compact: true}}})
	cluster.Seed(t, "prices", samsatest.Record{Key: "tea", Value: "3"}, samsatest.Record{Key: "tea", Value: "4"}, samsatest.Record{Key: "cake", Tombstone: true})
	cluster.RunCleanup(t, "prices", 0)
	fmt.Println(cluster.Collect(t, "prices", 0))
	cluster.RunCleanup(t, "prices", 24*time.Hour) // the default TombstoneRetention
	fmt.Println(cluster.Collect(t, "prices", 0))
	// Output:
	// [{tea 4 false map[]} {cake  true map[]}]
	// [{tea 4 false map[]}]
}

// An exampleT stands in for the *testing.T that an example does not have.
type exampleT struct {
	testing.TB
	cleanups []func()
}

func (*exampleT) Helper()                           {}
func (*exampleT) Errorf(format string, args ...any) { fmt.Printf(format+"\n", args...) }
func (*exampleT) Fatalf(format string, args ...any) { log.Panicf(format, args...) }
func (t *exampleT) Cleanup(f func())                { t.cleanups = append(t.cleanups, f) }

func (t *exampleT) end() {
	for _, f := range slices.Backward(t.cleanups) {
		f()
	}
}

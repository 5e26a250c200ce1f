package samsatest_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

type (
	Order   struct{ Item string }
	Invoice struct{ Item string }
)

var orders, invoices = samsa.JSON[Order]("orders"), samsa.JSON[Invoice]("invoices")

// runBilling is the service under test. It sends an invoice for each order.
func runBilling(ctx context.Context, client *samsa.Client) error {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	defer producer.Close()
	return handle.RunTyped(ctx, client, handle.Config{Group: "billing"}, orders, func(ctx context.Context, o Order) error {
		_, err := invoices.Send(ctx, producer, nil, Invoice(o))
		return err
	})
}

// docs/build/testing.md links to this test as its example without an App.
func TestBilling(t *testing.T) {
	cluster := samsatest.Setup(t, "orders", "invoices")
	cluster.Go(t, func(ctx context.Context) error { return runBilling(ctx, cluster.Client()) })
	samsatest.SeedValues(t, cluster, orders, Order{Item: "tea"})
	cluster.WaitIdle(t)
	require.Equal(t, []Invoice{{Item: "tea"}}, samsatest.CollectValues(t, cluster, invoices, 1))
}

func TestBillingInBubble(t *testing.T) { synctest.Test(t, TestBilling) }

func TestServiceMayBeStartedWithGoStatement(t *testing.T) {
	onBothClocks(t, func(t *testing.T) {
		cluster := samsatest.Setup(t, "orders", "invoices")
		samsatest.SeedValues(t, cluster, orders, Order{Item: "tea"})
		go runBilling(t.Context(), cluster.Client()) // the cluster closes while the service stops
		cluster.WaitIdle(t)
		require.Equal(t, []Invoice{{Item: "tea"}}, samsatest.CollectValues(t, cluster, invoices, 0))
	})
}

// BenchmarkBilling measures a test of a small service, from its start to its cleanup.
//
//	go test ./samsatest -run - -bench Billing
func BenchmarkBilling(b *testing.B) {
	for b.Loop() {
		t := &recordingT{TB: b}
		cluster := samsatest.Setup(t, "orders", "invoices")
		cluster.Go(t, func(ctx context.Context) error { return runBilling(ctx, cluster.Client()) })
		samsatest.SeedValues(t, cluster, orders, Order{Item: "tea"})
		cluster.WaitIdle(t)
		require.Len(b, samsatest.CollectValues(t, cluster, invoices, 1), 1)
		require.Empty(b, t.finish())
	}
}

//go:build unix

package handle_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// BenchmarkHotKey measures a handler that adds up a backlog of b.N orders with one key, in a variable or in
// state, until its progress is committed.
//
//	go test ./service/handle -run - -bench HotKey -benchtime 500000x -count 3
func BenchmarkHotKey(b *testing.B) {
	type order struct {
		ID, Item string
		Cents    int
	}
	orders := samsa.JSON[order]("orders")
	for _, name := range []string{"without-state", "with-state", "with-struct"} {
		b.Run(name, func(b *testing.B) {
			client, producer := openOnDisk(b, 6)
			rec, err := orders.Record([]byte("tea"), order{"order-1", "tea", 1})
			require.NoError(b, err)
			for range b.N {
				producer.SendAsync(b.Context(), rec, nil)
			}
			require.NoError(b, producer.Close())

			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			add := func(_ context.Context, o order, total *int) error {
				if *total += o.Cents; *total == b.N {
					cancel()
				}
				return nil
			}
			b.ReportAllocs()
			b.ResetTimer()
			cpuBefore, total := cpuTime(b), 0
			switch name {
			case "with-state":
				err = handle.RunState(ctx, client, mailGroupConfig(), orders, totalsState, add)
			case "with-struct":
				err = handle.RunState(ctx, client, mailGroupConfig(), orders, samsa.JSON[order]("totals"), func(ctx context.Context, o order, sum *order) error {
					sum.ID, sum.Item = o.ID, o.Item
					return add(ctx, o, &sum.Cents)
				})
			default:
				err = handle.RunTyped(ctx, client, mailGroupConfig(), orders, func(ctx context.Context, o order) error { return add(ctx, o, &total) })
			}
			b.StopTimer()
			require.NoError(b, err)
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "records/s")
			b.ReportMetric(float64(cpuTime(b)-cpuBefore)/float64(b.N), "cpu-ns/op")
		})
	}
}

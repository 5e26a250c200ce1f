package service

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

type (
	benchItem struct {
		SKU   string
		Count int
	}
	newerBenchItem struct {
		benchItem
		Note string
	}
	benchCart[Item any] struct {
		Items  []Item
		Clicks int
	}
	newerBenchCart struct {
		benchCart[benchItem]
		Note string
	}
)

// BenchmarkStateMerge measures one update of a state with a list, on the real disk. The stored value has no field that
// the handler's type lacks, one at the top, or one in each element.
//
//	go test ./service -run - -bench StateMerge
//
// On two slow cores, an update with 10 and 10,000 elements takes 0.06 and 22 ms. If the type lacks a stored field, it
// takes 0.17 and 72 ms, and if it lacks a field of every element, 0.30 and 185 ms.
func BenchmarkStateMerge(b *testing.B) {
	for _, length := range []int{10, 10_000} {
		var plain benchCart[benchItem]
		var nested benchCart[newerBenchItem]
		for i := range length {
			item := benchItem{SKU: "sku-" + strconv.Itoa(i), Count: 1}
			plain.Items = append(plain.Items, item)
			nested.Items = append(nested.Items, newerBenchItem{item, "gift"})
		}
		name := func(unknown string) string { return fmt.Sprintf("length=%d/unknown=%s", length, unknown) }
		b.Run(name("none"), func(b *testing.B) { updateStoredCart(b, plain) })
		b.Run(name("top"), func(b *testing.B) { updateStoredCart(b, newerBenchCart{plain, "gift"}) })
		b.Run(name("each"), func(b *testing.B) { updateStoredCart(b, nested) })
	}
}

// updateStoredCart stores a value with one App, and times its updates by another that knows only benchCart[benchItem].
func updateStoredCart[S any](b *testing.B, stored S) {
	cfg := Config{Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	clicks := JSON("clicks", func(int) string { return "ann" })
	handled := make(chan struct{})
	run := func(app *App, n int) {
		for i := range n {
			rec, err := clicks.Record(i)
			require.NoError(b, err)
			app.Producer().SendAsync(b.Context(), rec, nil) // Flush reports any failure
		}
		require.NoError(b, app.Producer().Flush(b.Context()))
		for range n {
			<-handled
		}
	}
	open := func(register func(*App)) *App {
		app, err := Open(b.Context(), cfg)
		require.NoError(b, err)
		require.NoError(b, clicks.Create(b.Context(), app))
		register(app)
		go func() { _ = app.Run(b.Context()) }()
		run(app, 1)
		return app
	}
	newer := open(func(app *App) {
		HandleState(app, "carts", clicks, JSONState[S]("carts"), func(_ context.Context, _ int, cart *S) error {
			*cart = stored
			handled <- struct{}{}
			return nil
		})
	})
	require.NoError(b, newer.Close())
	older := open(func(app *App) {
		HandleState(app, "carts", clicks, JSONState[benchCart[benchItem]]("carts"), func(_ context.Context, _ int, cart *benchCart[benchItem]) error {
			cart.Clicks++
			handled <- struct{}{}
			return nil
		})
	})
	b.ResetTimer()
	run(older, b.N)
	b.StopTimer()
	require.NoError(b, older.Close())
}

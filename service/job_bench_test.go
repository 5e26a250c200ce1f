package service

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

// BenchmarkUniqueJobs measures the calls of a topic with UniqueUntilHandled on the real disk, by one caller and by 128,
// beside few and many scheduled jobs. The baseline is a Send with an ID on an ordinary topic.
//
//	go test ./service -run - -bench UniqueJobs
//
// On two cores, beside 100 or 100,000 jobs, Status takes 1.7 ms for one caller, and 0.04 ms per call for 128. Send and
// Wait take 4 to 7 ms, and 0.12 to 0.18 ms.
func BenchmarkUniqueJobs(b *testing.B) {
	ordinary, unique := JSON[int]("ordinary", nil), JSON[int]("unique", nil).UniqueUntilHandled("workers")
	for _, scheduled := range []int{100, 100_000} {
		ctx := b.Context()
		app, err := Open(ctx, Config{Dir: b.TempDir(), Logger: slog.New(slog.DiscardHandler), MaxJobIDs: -1})
		require.NoError(b, err)
		Handle(app, "baseline", ordinary, func(context.Context, int) error { return nil })
		Handle(app, "workers", unique, func(context.Context, int) error { return nil })
		go func() { _ = app.Run(ctx) }()
		var last atomic.Int64
		newID := func() string { return strconv.FormatInt(last.Add(1), 10) }
		callConcurrently(b, 128, scheduled, func() error { return unique.Send(ctx, app, 0, ID(newID()), After(time.Hour)) })

		measure := func(name string, call func() error) {
			for _, callers := range []int{1, 128} {
				b.Run(fmt.Sprintf("scheduled=%d/%s/callers=%d", scheduled, name, callers), func(b *testing.B) {
					callConcurrently(b, callers, b.N, call)
				})
			}
		}
		measure("baseline", func() error { return ordinary.Send(ctx, app, 0, ID(newID())) })
		measure("Send", func() error { return unique.Send(ctx, app, 0, ID(newID())) })
		var queried atomic.Int64
		measure("Status", func() error {
			_, err := unique.Status(ctx, app, strconv.FormatInt(1+queried.Add(1)%int64(scheduled), 10))
			return err
		})
		measure("SendAndWait", func() error {
			id := newID()
			err := unique.Send(ctx, app, 0, ID(id))
			if err == nil {
				_, err = unique.Wait(ctx, app, id)
			}
			return err
		})
		require.NoError(b, app.Close())
	}
}

// callConcurrently makes n calls in some goroutines.
func callConcurrently(b *testing.B, goroutines, n int, call func() error) {
	var begun atomic.Int64
	var callers errgroup.Group
	for range goroutines {
		callers.Go(func() (err error) {
			for err == nil && begun.Add(1) <= int64(n) {
				err = call()
			}
			return err
		})
	}
	require.NoError(b, callers.Wait())
}

// Package parallel runs the iterations of a loop concurrently.
package parallel

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// ForEach calls do with 0 to n-1, at most limit at a time, and waits for all calls to return.
func ForEach(n, limit int, do func(i int)) {
	if n == 1 {
		do(0)
		return
	}
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(n, limit) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				do(i)
			}
		})
	}
	workers.Wait()
}

// MaxRequests is the number of requests that one call has in flight when it needs one for each of
// many partitions, topics or groups.
const MaxRequests = 32

// Map calls request for each element of in, [MaxRequests] at a time, and returns the results in
// order. The first error cancels the other requests, and is returned with the results that precede
// the first missing one.
func Map[In, Out any](ctx context.Context, in []In, request func(context.Context, In) (Out, error)) ([]Out, error) {
	if len(in) == 0 {
		return nil, nil
	}
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(MaxRequests)
	out := make([]Out, len(in))
	succeeded := make([]bool, len(in))
	for i := range in {
		requests.Go(func() (err error) {
			if i >= MaxRequests && ctx.Err() != nil { // an earlier request explains the failure better
				return context.Cause(ctx)
			}
			out[i], err = request(ctx, in[i])
			succeeded[i] = err == nil
			return err
		})
	}
	if err := requests.Wait(); err != nil {
		return out[:slices.Index(succeeded, false)], err
	}
	return out, nil
}

// Numbers returns the numbers 0 to n-1, such as those of a topic's partitions.
func Numbers[N ~int | ~int32](n int) []N {
	numbers := make([]N, n)
	for i := range numbers {
		numbers[i] = N(i)
	}
	return numbers
}

// Do is [Map] for requests without a result.
func Do[In any](ctx context.Context, in []In, request func(context.Context, In) error) error {
	_, err := Map(ctx, in, func(ctx context.Context, element In) (struct{}, error) {
		return struct{}{}, request(ctx, element)
	})
	return err
}

var errFound = errors.New("found")

// Any reports whether test is true for an element of in. It is like [Map], but also stops at the
// first such element, so that it does not wait for the others.
func Any[In any](ctx context.Context, in []In, test func(context.Context, In) (bool, error)) (bool, error) {
	err := Do(ctx, in, func(ctx context.Context, element In) error {
		found, err := test(ctx, element)
		if err == nil && found {
			return errFound
		}
		return err
	})
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}

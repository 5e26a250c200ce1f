package kafka

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
)

// This file has the helpers that the request handlers in api_*.go share.

const (
	// brokerRequestTimeout limits how long a request waits for leaders and coordinators. It is
	// below the request timeouts of clients, which are 10 s or more.
	brokerRequestTimeout = 8 * time.Second
	// defaultParallelism is how many topics, partitions or groups of one request are handled
	// concurrently.
	defaultParallelism = parallel.MaxRequests
	// produceParallelism is how many partitions of one Produce request are written concurrently.
	produceParallelism = 1000
)

// adminTimeout converts the timeout of an admin request, and clamps it to between a second and a
// minute.
func adminTimeout(ms int32) time.Duration {
	return min(max(time.Duration(ms)*time.Millisecond, time.Second), time.Minute)
}

// adminError returns the error code and message for the result of an admin operation. An error
// without a Samsa code is reported as a timeout.
func adminError(err error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	if code, ok := errors.AsType[partition.Code](err); ok {
		return errcode.WithMessage(errcode.FromSamsaCode(code), err.Error())
	}
	return errcode.WithMessage(errcode.RequestTimedOut, err.Error())
}

// codeOfError returns the Samsa code in the error of a failed call. An error without one counts as
// a timeout.
func codeOfError(err error) partition.Code {
	if code, ok := errors.AsType[partition.Code](err); ok {
		return code
	}
	return partition.TimedOut
}

// retryCoordinatorCall calls attempt, a call to a coordinator, until it returns a code that is
// not retriable or brokerRequestTimeout has passed. It returns the last code.
func (l *Listener) retryCoordinatorCall(ctx context.Context, attempt cluster.Attempt) partition.Code {
	return l.router.RelayToCoordinator(ctx, brokerRequestTimeout, attempt)
}

// forEachParallel is forEachWithWorkers with defaultParallelism.
func forEachParallel(n int, fn func(i int)) { forEachWithWorkers(n, defaultParallelism, fn) }

// A requestBatch collects the work for the partitions of all topics in a request, so that a topic
// does not wait for the one before it.
type requestBatch []func()

// add schedules fn for each i in [0, n).
func (b *requestBatch) add(n int, fn func(i int)) {
	for i := range n {
		*b = append(*b, func() { fn(i) })
	}
}

func (b *requestBatch) run() { forEachParallel(len(*b), func(i int) { (*b)[i]() }) }

// forEachWithWorkers calls fn for each i in [0, n) on at most the given number of goroutines, and
// waits for all calls to return.
//
// The caller is the first worker, and each worker that finds work left starts one more. So calls
// that block get a goroutine each, while quick ones use about one per idle CPU.
func forEachWithWorkers(n, workers int, fn func(i int)) {
	var next atomic.Int64
	var calls sync.WaitGroup
	calls.Add(n)
	var work func(spareWorkers int)
	work = func(spareWorkers int) {
		i := int(next.Add(1)) - 1
		if i < n-1 && spareWorkers > 0 {
			go work(spareWorkers - 1)
		}
		for ; i < n; i = int(next.Add(1)) - 1 {
			fn(i)
			calls.Done()
		}
	}
	work(workers - 1)
	calls.Wait()
}

// distinctBy returns the first element with each key, in order. Handlers use it because a small
// request could otherwise repeat a name many times and get a huge response.
func distinctBy[T any, K comparable](all []T, key func(T) K) []T {
	seen := make(map[K]bool, len(all))
	var unique []T
	for _, x := range all {
		if k := key(x); !seen[k] {
			seen[k] = true
			unique = append(unique, x)
		}
	}
	return unique
}

// stringAsKey is the key function of distinctBy for elements that are their own key.
func stringAsKey(s string) string { return s }

func toInt32s(ids []partition.BrokerID) []int32 {
	all := make([]int32, len(ids))
	for i, id := range ids {
		all[i] = int32(id)
	}
	return all
}

func toBrokerIDs(ids []int32) []samsa.BrokerID {
	all := make([]samsa.BrokerID, len(ids))
	for i, id := range ids {
		all[i] = samsa.BrokerID(id)
	}
	return all
}

package node

import (
	"sync"
	"sync/atomic"
)

// maxConcurrentDiskCalls limits the goroutines that open, create, close or remove replicas at the
// same time. More would gain little throughput.
const maxConcurrentDiskCalls = 16

// forEachFunc returns the value for datadir.Config.Each. It is nil for an in-memory file system,
// where concurrency gains nothing.
func forEachFunc(inMemory bool) func(n int, do func(i int)) {
	if inMemory {
		return nil
	}
	return forEachConcurrently
}

// forEachConcurrently calls do with 0 to n-1, at most maxConcurrentDiskCalls at a time, and waits
// for all calls to return.
func forEachConcurrently(n int, do func(i int)) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(n, maxConcurrentDiskCalls) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				do(i)
			}
		})
	}
	workers.Wait()
}

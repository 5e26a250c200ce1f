package main

import (
	"context"
	"fmt"
	"time"
)

// awaitBrokers waits until n brokers are active. A topic that is created earlier has all its leaders
// on the brokers that were first, and keeps them there.
func awaitBrokers(ctx context.Context, n int, countActive func() int) error {
	for n > 1 && countActive() < n {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("wait for %d brokers: %w", n, ctx.Err())
		}
	}
	return nil
}

// brokersToAwait returns the number of brokers over which the topic's leaders should be spread.
func (j *workloadRun) brokersToAwait() int { return min(j.Partitions, j.Replicas) }

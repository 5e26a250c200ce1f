package logread

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	// FollowInterval is the minimum time between two updates of a summary, so that each reads many records.
	FollowInterval = time.Second

	pollWait    = 5 * time.Second
	pollTimeout = pollWait + 10*time.Second
)

// A Position is the next offset to read in a partition.
type Position struct {
	ID   partition.ID
	Next log.Offset
}

// AwaitRecords waits until a partition has a record at its position or fails, the metadata changes, or ctx ends.
// It returns the partitions to read. If it polls any, it takes at least [FollowInterval].
//
// It has one poll for each leader, which is parked while nothing happens in the process; see [idle.Poll].
func AwaitRecords(ctx context.Context, router *cluster.Router, positions []Position, metadataChanged <-chan struct{}) []partition.ID {
	ids := make([]partition.ID, len(positions))
	for i, p := range positions {
		ids[i] = p.ID
	}
	leaders, _ := router.Leaders(ids)
	requests := make(map[partition.BrokerID][]partition.ReadPartition)
	for i, p := range positions {
		if broker := leaders[i].Broker; broker != partition.NoBroker {
			requests[broker] = append(requests[broker], partition.ReadPartition{ID: p.ID, Epoch: log.NoEpoch, From: p.Next, MaxBytes: 1})
		}
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var polls sync.WaitGroup
	results, anyResult := make(chan []partition.ID, len(requests)), make(chan struct{})
	notify := sync.OnceFunc(func() { close(anyResult) })
	for broker, partitions := range requests {
		polls.Go(func() {
			results <- pollLeader(ctx, router, broker, partitions)
			notify()
		})
	}
	if len(requests) > 0 {
		sleep.For(ctx, FollowInterval)
	}
	select {
	case <-anyResult:
	case <-metadataChanged:
	case <-ctx.Done():
	}
	cancel()
	polls.Wait()
	close(results)
	var changed []partition.ID
	for result := range results {
		changed = append(changed, result...)
	}
	return changed
}

// pollLeader returns the partitions that have changed, once there are any. It returns nil if a request fails.
func pollLeader(ctx context.Context, router *cluster.Router, leader partition.BrokerID, partitions []partition.ReadPartition) (changed []partition.ID) {
	req := partition.ReadRequest{MaxWaitMs: int32(pollWait.Milliseconds()), MinBytes: 1, MaxBytes: 1, Partitions: partitions}
	var poll *idle.Poll
	for ctx.Err() == nil {
		poll = idle.NewPoll(ctx, pollTimeout, router.Link, poll)
		resp, data, err := router.Fetch(poll, leader, req)
		hasNews := slices.ContainsFunc(data, func(b []byte) bool { return len(b) > 0 }) ||
			slices.ContainsFunc(resp.Partitions, func(a partition.ReadAnswer) bool { return a.Code != partition.OK })
		if poll.End(err == nil && !hasNews); err != nil {
			return nil
		}
		if !hasNews { // a high watermark may differ because of an open transaction
			continue
		}
		for i, a := range resp.Partitions {
			if len(data[i]) > 0 || a.Code != partition.OK || a.HighWatermark != partitions[i].From {
				changed = append(changed, partitions[i].ID)
			}
		}
		return changed
	}
	return nil
}

package handle_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

const (
	turnTestBacklogs = 40
	turnTestCallTime = 10 * time.Millisecond
)

// startBesideBacklogs starts one worker on "orders" and on a topic whose partitions have backlogs. The
// even ones have 100 records and the odd ones oddRecords. It calls observe for each record.
func (f *fixture) startBesideBacklogs(oddRecords int, observe func(samsa.Record)) {
	f.createTopics(samsa.TopicConfig{Name: "history", Partitions: turnTestBacklogs})
	p, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(f, err)
	var recs []samsa.Record
	for id := range samsa.PartitionID(turnTestBacklogs) {
		rec := samsa.Record{Topic: "history", Partition: id}
		recs = append(recs, slices.Repeat([]samsa.Record{rec}, []int{100, oddRecords}[id%2])...)
	}
	_, err = p.SendAll(f.Context(), recs)
	require.NoError(f, err)
	require.NoError(f, p.Close())

	cfg := mailGroupConfig("history", "orders")
	cfg.Workers = 1
	f.startHandlers(cfg, func(_ context.Context, rec samsa.Record) error {
		observe(rec)
		time.Sleep(turnTestCallTime)
		return nil
	})
	time.Sleep(time.Second)
}

// The live partition receives ten records in the time that each backlog needs for one call.
// Half of the backlogs have a light load too.
func TestLivePartitionKeepsUpBesideManyBacklogs(t *testing.T) {
	withFixture(t, func(f *fixture) {
		const sends = 50
		delays := make(chan time.Duration, sends)
		f.startBesideBacklogs(20, func(rec samsa.Record) {
			if rec.Topic == "orders" {
				delays <- time.Since(rec.Time)
			}
		})
		for range sends {
			f.send("orders", "tea")
			time.Sleep(4 * turnTestCallTime)
		}
		const limit = turnTestBacklogs * turnTestCallTime / 4 // a quarter of a round
		time.Sleep(limit)
		require.Len(f, delays, sends)
		for range sends {
			require.LessOrEqual(f, <-delays, limit)
		}
	})
}

func TestBacklogsKeepHalfOfTheCallsBesideBusyLivePartition(t *testing.T) {
	withFixture(t, func(f *fixture) {
		const rounds = 5
		const duration = rounds * 2 * (turnTestBacklogs + 1) * turnTestCallTime
		var end time.Time
		var mu sync.Mutex
		var calls [turnTestBacklogs]int
		f.startBesideBacklogs(100, func(rec samsa.Record) {
			if rec.Topic == "orders" {
				if time.Now().Before(end) {
					f.send("orders", "next") // the partition always has a runnable record
				}
				return
			}
			mu.Lock()
			defer mu.Unlock()
			calls[rec.Partition]++
		})
		countCalls := func() [turnTestBacklogs]int {
			mu.Lock()
			defer mu.Unlock()
			return calls
		}
		end = time.Now().Add(duration)
		f.produce(keyed("ann", "first"), keyed("bob", "first"))
		before := countCalls()
		time.Sleep(duration)
		for p, n := range countCalls() {
			require.InDelta(f, rounds, n-before[p], 1, "partition %d", p)
		}
	})
}

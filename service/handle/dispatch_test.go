package handle_test

import (
	"context"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// Each handler takes one second of virtual time, so the backlog ideally takes records/workers.
func TestBacklogKeepsWorkersBusy(t *testing.T) {
	for name, tt := range map[string]struct {
		partitions, workers, records int
		hotEvery                     int // every nth record has the same key
		extra                        time.Duration
	}{
		"350 workers on one partition": {1, 350, 1400, 1400, 100 * time.Millisecond},
		"hot key in one partition":     {1, 16, 800, 20, 100 * time.Millisecond},
		// The order in which the goroutines wake decides the length of the hot key's tail, which is 3 to 7 s.
		// Without the second start of runQueue.endTurn, it is 15 s or more.
		"hot key in six partitions": {6, 16, 1600, 20, 13 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				f.createTopics(samsa.TopicConfig{Name: "rides", Partitions: tt.partitions})
				recs := make([]samsa.Record, tt.records)
				for n := range recs {
					recs[n] = samsa.Record{Topic: "rides", Key: []byte(strconv.Itoa(n))}
					if n%tt.hotEvery == 0 {
						recs[n].Key = []byte("hot")
					}
				}
				f.produce(recs...)
				cfg := mailGroupConfig("rides")
				cfg.Workers = tt.workers
				var handled atomic.Int64
				f.startHandlers(cfg, func(context.Context, samsa.Record) error {
					time.Sleep(time.Second)
					handled.Add(1)
					return nil
				})
				time.Sleep(time.Duration(tt.records/tt.workers)*time.Second + tt.extra)
				require.EqualValues(f, tt.records, handled.Load())
			})
		})
	}
}

func TestPartitionWithBlockedKeysDoesNotStarveOthers(t *testing.T) {
	withFixture(t, func(f *fixture) {
		for range 20 {
			f.produce(samsa.Record{Topic: "orders", Key: []byte("ann")})
		}
		cfg := mailGroupConfig("orders", "refunds")
		cfg.Workers = 1
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			if rec.Topic == "refunds" {
				return f.recordingHandler("")(ctx, rec)
			}
			time.Sleep(time.Second)
			return nil
		})
		time.Sleep(1500 * time.Millisecond)
		f.send("refunds", "urgent")
		time.Sleep(3 * time.Second)
		f.requireHandled("urgent")
	})
}

func TestWorkerIsReplacedAfterGoexit(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(samsa.Record{Topic: "orders", Value: []byte("first")}, samsa.Record{Topic: "orders", Value: []byte("second")})
		cfg := mailGroupConfig("orders")
		cfg.Workers = 1
		f.runHandlersBriefly(cfg, func(ctx context.Context, rec samsa.Record) error {
			if _, attempt := handle.Current(ctx); attempt == 1 {
				runtime.Goexit()
			}
			return f.recordingHandler("")(ctx, rec)
		})
		f.requireHandled("first", "second")
	})
}

package servicelife

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

// handleInBatches runs a batch handler with a rate on a temporary topic. One record fails once, and
// one is postponed for long enough to go through the wait topic. The others must not be repeated.
func (sim *simulation) handleInBatches() {
	const records, keys, rate = 40, 8, 4
	name := sim.createTempTopic(1)
	sim.logEvent("handle %s in batches", name)
	want, messages := make(map[string][]samsa.Offset), make([]samsa.Record, records)
	for i := range messages {
		key := fmt.Sprint(sim.rng.IntN(keys))
		messages[i], want[key] = samsa.Record{Topic: name, Key: []byte(key)}, append(want[key], samsa.Offset(i))
	}
	_, err := sim.producer.SendAll(sim.ctx, messages)
	sim.must(err)

	var (
		mu       sync.Mutex
		got      = make(map[string][]samsa.Offset)
		calls    []time.Time
		failures = make(map[samsa.Offset]error)
	)
	for _, err := range []error{errHandler, handle.Later(longWait, nil)} {
		failures[samsa.Offset(sim.rng.IntN(records))] = err
	}
	ctx, cancel := context.WithTimeout(sim.ctx, longWait+15*time.Second)
	defer cancel()
	cfg := handle.Config{Group: name, Topics: []string{name}, Rate: rate, Logger: sim.logger()}
	sim.must(handle.RunBatch(ctx, sim.client, cfg, func(_ context.Context, recs []samsa.Record) error {
		mu.Lock()
		defer mu.Unlock()
		calls = append(calls, time.Now())
		results := make(handle.Results, len(recs))
		for i, rec := range recs {
			if results[i] = failures[rec.Offset]; results[i] == nil {
				got[string(rec.Key)] = append(got[string(rec.Key)], rec.Offset)
			}
			delete(failures, rec.Offset)
		}
		return results
	}))
	sim.require(reflect.DeepEqual(got, want), "batches", "the handler finished %v instead of %v", got, want)
	sim.require(len(calls) < records, "batches", "%d records took %d calls", records, len(calls))
	for i, at := range calls[1:] {
		sim.require(at.Sub(calls[i]) >= time.Second/rate*9/10, "batches", "two calls are %v apart at a rate of %d", at.Sub(calls[i]), rate)
	}

	sim.must(sim.client.Group(name).Delete(sim.ctx))
	for _, topic := range unexported.KnownTopics(sim.client) {
		if topic == name || strings.HasPrefix(topic, name+".") {
			sim.must(sim.client.DeleteTopic(sim.ctx, topic))
		}
	}
}

package model

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

// An orderedSink is what the handlers of ordered batches have seen. The model's mutex guards it.
type orderedSink struct {
	seen   map[int]bool // the inputs that have been passed to a call
	stored map[int]bool // those that have succeeded after all earlier ones of their key
	early  []int        // those that were passed before an earlier one of their key
}

func TestOrderedBatchModel(t *testing.T) {
	sample.Seeds(t, 0, sample.Of(20), func(t *testing.T, seed uint64) {
		withCluster(t, 3, func(c *cluster) {
			m := &model{cluster: c, seed: seed, rand: rand.New(rand.NewPCG(seed, 0))}
			m.sink = &orderedSink{seen: make(map[int]bool), stored: make(map[int]bool)}
			m.run()
		})
	})
}

// runOrderedBatches is a member whose decoder needs a service that is down for some records.
func (m *model) runOrderedBatches(ctx context.Context, client *samsa.Client, cfg handle.Config) error {
	topic := samsa.JSON[int]("in")
	topic.Decode = func(value []byte) (int, error) {
		n, err := strconv.Atoi(string(value))
		m.mu.Lock()
		defer m.mu.Unlock()
		if wait := time.Until(m.inputs[n].failUntil); wait > 0 && n%3 == 0 {
			err = handle.Later(wait, nil)
		}
		return n, err
	}
	cfg.Workers, cfg.BatchSize, cfg.BatchWait = 1+int(m.seed%3), 20, 200*time.Millisecond
	return handle.RunOrderedBatch(ctx, client, cfg, topic, m.handleOrderedBatch)
}

// handleOrderedBatch returns the error of some records as that of the whole call.
func (m *model) handleOrderedBatch(ctx context.Context, numbers []int) error {
	m.mu.Lock()
	for _, n := range numbers {
		if !m.allEarlier(n, m.sink.seen) {
			m.sink.early = append(m.sink.early, n)
		}
		m.sink.seen[n] = true
	}
	m.mu.Unlock()

	results := m.handle(ctx, handle.CurrentBatch(ctx))
	for i, err := range results {
		if err != nil && numbers[i]%2 == 0 {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, n := range numbers {
		if results[i] == nil && m.allEarlier(n, m.sink.stored) {
			m.sink.stored[n] = true
		}
	}
	return results
}

// allEarlier reports whether the set has each input that must precede n, except those that may be dead letters.
func (m *model) allEarlier(n int, set map[int]bool) bool {
	for earlier, in := range m.inputs[:n] {
		isOrdered := slices.Equal(in.key, m.inputs[n].key) && !in.scheduled && !m.inputs[n].scheduled
		if isOrdered && !in.dead && !in.rejected && !set[earlier] {
			return false
		}
	}
	return true
}

// checkOrderedBatches requires the model's mutex.
func (m *model) checkOrderedBatches(letters []string) {
	m.require(len(m.sink.early) == 0, "early", "records %v", m.sink.early)
	for n, in := range m.inputs {
		if !in.dead && !in.rejected {
			m.require(!slices.Contains(letters, strconv.Itoa(n)), "innocent", "record %d is a dead letter", n)
			m.require(m.sink.stored[n], "overtake", "record %d has succeeded only before an earlier one of its key", n)
		}
	}
}

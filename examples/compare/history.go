package main

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// A historySystem is a system that can be an event store.
type historySystem interface {
	// openEventStore creates the run's topic for the given keys.
	openEventStore(ctx context.Context, j *workloadRun, keys []string) (eventStore, error)
}

// An eventStore writes and reads the records of keys, which it identifies by their indexes. Calls
// for different keys may overlap.
type eventStore interface {
	// send stores a record and waits for the acknowledgement. If the workload is Conditional, it
	// fails unless the key's latest record is that of the previous call.
	send(ctx context.Context, key int, value []byte) error
	// history yields the values of a key in order.
	history(ctx context.Context, key int) iter.Seq2[[]byte, error]
	close() error
}

const (
	eventBytes    = 200
	historyLength = 100 // records of each key in a workload that reads histories

	// historyKeysPerSecond scales the keys of such a workload with -duration.
	historyKeysPerSecond = 500
)

func historyWorkloads(suffix string, replicas int) []workload {
	plain := workload{
		Name: "plain sends, " + suffix, Keys: senderCount, Senders: senderCount,
		ValueBytes: eventBytes, Partitions: 6, Replicas: replicas,
	}
	conditional := plain
	conditional.Name = "conditional sends, " + suffix
	conditional.Conditional = true

	reads := plain
	reads.Keys = int(historyKeysPerSecond * runTime.Seconds())
	reads.Senders = 0
	reads.Name = fmt.Sprintf("history of %d records among %s, %s", historyLength, formatNumber(float64(reads.Keys*historyLength)), suffix)
	return []workload{plain, conditional, reads}
}

// measureEventStore times the workload's senders, or the reading of histories if it has none.
func measureEventStore(ctx context.Context, c historySystem, j *workloadRun) (r rowResult, err error) {
	keys := make([]string, j.Keys)
	for i := range keys {
		keys[i] = "account" + strconv.Itoa(i)
	}
	store, err := c.openEventStore(ctx, j, keys)
	if err != nil {
		return r, err
	}
	defer func() { _ = store.close() }() // Every send has been acknowledged or has failed.
	j.keyed = newKeyedRecords(j, j.Keys) // Each key has one sender.

	run := func(d time.Duration) ([]time.Duration, error) {
		return runSenders(ctx, j, func(ctx context.Context, _, value []byte) error {
			key, _ := recordOrigin(value)
			return store.send(ctx, key, value)
		}, d)
	}
	if j.Senders == 0 {
		if err := fillHistories(ctx, store, j); err != nil {
			return r, err
		}
		run = func(d time.Duration) ([]time.Duration, error) { return readHistories(ctx, store, j, d) }
	}
	warmUp, measured := senderPhases()
	if _, err := run(warmUp); err != nil {
		return r, err
	}
	runtime.GC()
	r, err = timeRow(nil, func() (int, error) {
		j.ackLatencies, err = run(measured)
		return len(j.ackLatencies), err
	})
	if err != nil {
		return r, err
	}
	r.p99Millis = j.p99AckMillis() // It also sorts the latencies.
	r.medianMillis = float64(j.ackLatencies[len(j.ackLatencies)/2]) / float64(time.Millisecond)
	return r, verifyHistories(ctx, store, j)
}

// fillHistories sends historyLength records for each key. The keys take turns, so the records of
// one key are spread over its whole partition, each in a different batch.
func fillHistories(ctx context.Context, store eventStore, j *workloadRun) error {
	for range historyLength {
		senders, ctx := errgroup.WithContext(ctx)
		senders.SetLimit(senderCount)
		for key := range j.Keys {
			senders.Go(func() error {
				_, value := j.keyed.next(key)
				return store.send(ctx, key, value)
			})
		}
		if err := senders.Wait(); err != nil {
			return err
		}
	}
	return verifyHistories(ctx, store, j)
}

// readHistories reads the histories of random keys, one at a time, for the duration d. It returns
// the latency of each.
func readHistories(ctx context.Context, store eventStore, j *workloadRun, d time.Duration) ([]time.Duration, error) {
	var latencies []time.Duration
	for end := time.Now().Add(d); len(latencies) == 0 || time.Now().Before(end); {
		key := rand.IntN(j.Keys)
		began := time.Now()
		n, err := readHistory(ctx, store, j, key)
		if err != nil {
			return nil, err
		}
		latencies = append(latencies, time.Since(began))
		if n != historyLength {
			return nil, fmt.Errorf("key %d has %d of %d records", key, n, historyLength)
		}
	}
	return latencies, nil
}

// verifyHistories checks that each key has exactly the records that were sent. It retries an
// incomplete history, because any NATS replica may serve a read, also one that lags.
func verifyHistories(ctx context.Context, store eventStore, j *workloadRun) error {
	deadline := time.Now().Add(10 * time.Second)
	for key := 0; key < j.Keys; {
		n, err := readHistory(ctx, store, j, key)
		sent := j.keyed.senders[key].sent
		switch {
		case err != nil:
			return err
		case n == sent:
			key++
		case n > sent || j.Replicas == 1 || time.Now().After(deadline):
			return fmt.Errorf("key %d has %d of %d records", key, n, sent)
		default:
			time.Sleep(10 * time.Millisecond)
		}
	}
	return nil
}

// readHistory checks the content and the order of a key's records, and returns their number.
func readHistory(ctx context.Context, store eventStore, j *workloadRun, key int) (count int, _ error) {
	for value, err := range store.history(ctx, key) {
		if err != nil {
			return 0, fmt.Errorf("history of key %d: %w", key, err)
		}
		sender, n, err := j.keyed.decode(value)
		if err != nil {
			return 0, err
		}
		if sender != key || n != count {
			return 0, fmt.Errorf("record %d of key %d is missing or out of order", count, key)
		}
		count++
	}
	return count, nil
}

// formatHistory adds the cost of the condition to the tables of formatScenario.
func (rs resultSet) formatHistory(s scenario) string {
	var ratios []column
	for _, c := range s.systems {
		conditional := func(w workload) float64 { return rs.median(w.Name, c.name) }
		plain := func(w workload) float64 { return rs.median(strings.Replace(w.Name, "conditional", "plain", 1), c.name) }
		ratios = append(ratios, ratioColumn(c.name, conditional, plain))
	}
	rows := slices.DeleteFunc(s.rows(), func(w workload) bool { return !w.Conditional })
	var b strings.Builder
	b.WriteString(strings.TrimSuffix(rs.formatScenario(s), "\n"))
	writeTable(&b, "fraction of the rate of plain sends", rows, ratios)
	return b.String() + "\n"
}

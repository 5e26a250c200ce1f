package main

import (
	"context"
	"fmt"
	"time"
)

// A rowResult holds the figures of one workload on one system. Zero means that a figure is
// unavailable.
type rowResult struct {
	recordsPerSecond float64
	medianMillis     float64
	p99Millis        float64
	cpuMicros        float64 // per record, of the brokers and the client together
}

// timeRow times run, which returns its number of records. pids lists the broker processes, if any.
func timeRow(pids []int, run func() (records int, err error)) (r rowResult, err error) {
	before, _ := readCPUUsage(pids)
	began := time.Now()
	records, err := run()
	if err != nil {
		return r, err
	}
	r.recordsPerSecond = float64(records) / time.Since(began).Seconds()
	if after, ok := readCPUUsage(pids); ok {
		used := after.self - before.self + after.brokers - before.brokers
		r.cpuMicros = float64(used) / float64(time.Microsecond) / float64(records)
	}
	return r, nil
}

// warmUp runs workloads without measuring them. A JVM runs them for the time of -warmup. Any other
// cluster of several brokers runs one.
func warmUp(ctx context.Context, c cluster, spec systemSpec, rows []workload) error {
	began := time.Now()
	for i := 0; i == 0 && rows[0].Replicas > 1 || isKafka(spec) && time.Since(began) < *jvmWarmUpTime; i++ {
		w := rows[i%len(rows)]
		w.Partitions = min(w.Partitions, 12)
		if _, err := measureRow(ctx, c, newWorkloadRun(w, fmt.Sprint("warm-up", i))); err != nil {
			return err
		}
	}
	return nil
}

// measureRows starts a system, warms it up, and runs the given workloads.
func measureRows(ctx context.Context, c cluster, spec systemSpec, rows []workload, report reportFunc) error {
	if err := c.start(ctx); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	if err := warmUp(ctx, c, spec, rows); err != nil {
		return fmt.Errorf("warm-up: %w", err)
	}
	for i, w := range rows {
		r, err := measureRow(ctx, c, newWorkloadRun(w, fmt.Sprint("row", i)))
		if err != nil {
			return fmt.Errorf("%s: %w", w.Name, err)
		}
		report(w.Name, r.recordsPerSecond)
		report(medianLabel(w), r.medianMillis)
		report(p99Label(w), r.p99Millis)
		report(cpuPerRecordLabel(w), r.cpuMicros)
	}
	return nil
}

// measureRow runs one workload. A scenario lists only systems that support its kinds of workload.
func measureRow(ctx context.Context, c cluster, j *workloadRun) (r rowResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute+2**runTime) // A hung system must not block the others.
	defer cancel()
	switch {
	case j.Keys > 0:
		return measureEventStore(ctx, c.(historySystem), j)
	case j.Service:
		return measureService(ctx, c.(keyedSystem), j, brokerPIDs(c))
	case j.Senders > 0:
		return measureSenders(ctx, c.(keyedSystem), j, brokerPIDs(c))
	case j.Transactors > 0:
		return measureTransactions(ctx, c.(transactionalSystem), j, brokerPIDs(c))
	case j.ShareWorkers > 0:
		return c.(shareSystem).measureShareGroup(ctx, j, brokerPIDs(c))
	case j.Workers > 0:
		return measureHandlers(ctx, c.(handlerSystem), j)
	}
	if err := prepareWorkload(ctx, c.(systemUnderTest), j); err != nil {
		return r, err
	}
	return timeRow(brokerPIDs(c), func() (int, error) {
		_, err := produceAndConsume(ctx, c.(systemUnderTest), j)
		return j.Records, err
	})
}

// brokerPIDs returns the process IDs of the brokers, or nil if they run in this process.
func brokerPIDs(c cluster) []int {
	if s, ok := c.(interface{ pids() []int }); ok {
		return s.pids()
	}
	return nil
}

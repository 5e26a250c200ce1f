package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"time"

	"golang.org/x/sync/errgroup"
)

// runSingleSystem is the entry point of a child process. It measures the system that -contestant
// names and prints each measurement as a line of JSON. With -serve, it runs one broker instead.
func runSingleSystem(ctx context.Context) (err error) {
	sc, err := findScenario(cmp.Or(*scenarioFilter, unsyncedScenario))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(*baseDir, "compare-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	stop, err := startCPUProfile()
	if err != nil {
		return err
	}
	defer stop()
	out := json.NewEncoder(os.Stdout)
	s := setup{dir: dir, replicas: *replicaCount, fsync: sc.fsync, tls: sc.tls}
	if *serveID > 0 {
		go exitWithParent()
		s.dir = *baseDir
		return serveBroker(ctx, s, *serveID, flag.Args())
	}
	report := func(label string, value float64) { _ = out.Encode(measurement{label, *systemName, value}) }
	if *systemName == scalingBenchmarkName {
		return measureScaling(ctx, dir, report)
	}
	if s.tls {
		if err := writeCertificates(dir); err != nil {
			return err
		}
	}
	rows := sc.rowsWith(s.replicas)
	if len(rows) == 0 {
		return fmt.Errorf("scenario %s has no such row with %d copies", sc.name, s.replicas)
	}
	for _, c := range sc.systems {
		if c.name == *systemName && s.replicas <= c.maxReplicas {
			contestant, err := c.open(ctx, s)
			if err != nil {
				return err
			}
			err = sc.measure(ctx, contestant, c, rows, report)
			return errors.Join(err, contestant.stop())
		}
	}
	return fmt.Errorf("there is no contestant %q with %d copies", *systemName, *replicaCount)
}

// startCPUProfile starts profiling if -cpuprofile is set, and returns a function that stops it.
func startCPUProfile() (stop func(), err error) {
	if *cpuProfile == "" {
		return func() {}, nil
	}
	f, err := os.Create(*cpuProfile)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() {
		pprof.StopCPUProfile()
		_ = f.Close()
	}, nil
}

// measureWorkloads starts a system, warms it up, and runs the given workloads of the unsynced
// scenario.
func measureWorkloads(ctx context.Context, system cluster, spec systemSpec, rows []workload, report reportFunc) error {
	c, warmUpRecords := system.(systemUnderTest), spec.warmUpRecords
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // A hung system must not block the others.
	defer cancel()
	began := time.Now()
	if err := c.start(ctx); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	pids := brokerPIDs(c)
	first := newWorkloadRun(workload{Records: 1, ValueBytes: 1 << 10, Partitions: 1, Replicas: *replicaCount, Synchronous: true}, "first")
	if err := c.createTopic(ctx, first); err != nil {
		return fmt.Errorf("create the first topic: %w", err)
	}
	if err := c.produce(ctx, first); err != nil {
		return fmt.Errorf("send the first record: %w", err)
	}
	report(startupLabel(*replicaCount), float64(time.Since(began))/float64(time.Millisecond))
	if err := c.consume(ctx, first); err != nil {
		return fmt.Errorf("read the first record: %w", err)
	}

	if *replicaCount > 1 {
		warmUpRecords /= 2
	}
	if *short {
		warmUpRecords /= 100
	}
	const warmUpJobRecords = 50_000
	for i := 0; i < warmUpRecords; i += warmUpJobRecords {
		w := workload{Records: min(warmUpJobRecords, warmUpRecords), ValueBytes: 1 << 10, Partitions: 12, Replicas: *replicaCount}
		if _, err := runWorkload(ctx, c, newWorkloadRun(w, fmt.Sprint("warm-up", i))); err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
	}
	for i, w := range rows {
		warm := w
		warm.Records = max(w.Records/10, 100)
		if _, err := runWorkload(ctx, c, newWorkloadRun(warm, fmt.Sprint("warm", i))); err != nil {
			return fmt.Errorf("%s, first part: %w", w.Name, err)
		}
		if *short {
			w = warm
		}
		j := newWorkloadRun(w, fmt.Sprint("row", i))
		before, _ := readCPUUsage(pids)
		elapsed, err := runWorkload(ctx, c, j)
		if err != nil {
			return fmt.Errorf("%s: %w", w.Name, err)
		}
		if w.SeparatePhases {
			report(produceLabel(w), float64(w.Records)/elapsed.produce.Seconds())
			report(consumeLabel(w), float64(w.Records)/(elapsed.total-elapsed.produce).Seconds())
			continue
		}
		report(w.Name, float64(w.Records)/elapsed.total.Seconds())
		if after, ok := readCPUUsage(pids); ok {
			brokers := after.brokers - before.brokers
			report(totalCPULabel(w), float64(w.Records)/(after.self-before.self+brokers).Seconds())
			if brokers > 0 {
				report(brokerCPULabel(w), float64(w.Records)/brokers.Seconds())
			}
		}
		if w.Synchronous {
			report(latencyLabel(*replicaCount), j.p99AckMillis())
		}
	}

	if pids == nil {
		pids = []int{os.Getpid()}
	}
	total := 0.0
	for _, pid := range pids {
		total += peakMemory(pid)
	}
	if total > 0 {
		report(memoryLabel(*replicaCount), total/(1<<20))
	}
	return nil
}

// workloadTimes holds the time from a run's first send until the last acknowledgement (produce),
// and until the consumer has also verified the last record (total).
type workloadTimes struct {
	produce, total time.Duration
}

// runWorkload creates the run's topic and times its producer and consumer.
func runWorkload(ctx context.Context, c systemUnderTest, j *workloadRun) (workloadTimes, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	if err := prepareWorkload(ctx, c, j); err != nil {
		return workloadTimes{}, err
	}
	return produceAndConsume(ctx, c, j)
}

// prepareWorkload does the part of a run that is not timed.
func prepareWorkload(ctx context.Context, c systemUnderTest, j *workloadRun) error {
	if err := c.createTopic(ctx, j); err != nil {
		return err
	}
	if err := j.warmUpPartitions(ctx, c); err != nil {
		return fmt.Errorf("first record of each partition: %w", err)
	}
	runtime.GC() // Do not charge this run for the previous run's garbage.
	return nil
}

// produceAndConsume times the run's producer and consumer, which run concurrently unless
// j.SeparatePhases is set.
func produceAndConsume(ctx context.Context, c systemUnderTest, j *workloadRun) (elapsed workloadTimes, err error) {
	began := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	sent := make(chan struct{})
	group.Go(func() error {
		defer close(sent)
		err := c.produce(ctx, j)
		elapsed.produce = time.Since(began)
		if err != nil {
			return fmt.Errorf("produce: %w", err)
		}
		return nil
	})
	group.Go(func() error {
		if j.SeparatePhases {
			<-sent
		}
		if err := c.consume(ctx, j); err != nil {
			return fmt.Errorf("consume, with %d of %d records to read: %w", j.unreadRecords.Load(), j.Records, err)
		}
		return nil
	})
	err = group.Wait()
	elapsed.total = time.Since(began)
	return elapsed, err
}

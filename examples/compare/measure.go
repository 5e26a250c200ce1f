package main

import (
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

// child runs one contestant, and prints each figure as a line of JSON.
func child(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp(*directory, "compare-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	stop, err := profile()
	if err != nil {
		return err
	}
	defer stop()
	out := json.NewEncoder(os.Stdout)
	if *served > 0 {
		return serve(ctx, *served, flag.Args())
	}
	report := func(line string, value float64) { _ = out.Encode(figure{line, *only, value}) }
	if *only == growthName {
		return growth(ctx, dir, report)
	}
	for _, c := range contestants {
		if c.name == *only && *copies <= c.maxCopies {
			contestant, err := c.open(ctx, dir, *copies)
			if err != nil {
				return err
			}
			err = measure(ctx, contestant, c.warmUp, report)
			return errors.Join(err, contestant.stop())
		}
	}
	return fmt.Errorf("there is no contestant %q with %d copies", *only, *copies)
}

// profile begins the profile that -cpuprofile asks for. The function that it returns ends it.
func profile() (stop func(), err error) {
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

// measure starts a contestant, warms it up, and gives it all jobs for its number of copies.
func measure(ctx context.Context, c contestant, warmUp int, report func(line string, value float64)) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // a contestant that hangs must not stop the others
	defer cancel()
	var pids []int // of the brokers, if they are not in this process
	began := time.Now()
	if err := c.start(ctx); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	if s, ok := c.(interface{ pids() []int }); ok {
		pids = s.pids()
	}
	first := newJob(row{Records: 1, Bytes: 1 << 10, Partitions: 1, Copies: *copies, Waits: true}, "first")
	if err := c.create(ctx, first); err != nil {
		return fmt.Errorf("create the first topic: %w", err)
	}
	if err := c.produce(ctx, first); err != nil {
		return fmt.Errorf("send the first record: %w", err)
	}
	report(lineStart(*copies), float64(time.Since(began))/float64(time.Millisecond))
	if err := c.consume(ctx, first); err != nil {
		return fmt.Errorf("read the first record: %w", err)
	}

	if *copies > 1 {
		warmUp /= 2
	}
	if *short {
		warmUp /= 100
	}
	const part = 50_000
	for i := 0; i < warmUp; i += part {
		r := row{Records: min(part, warmUp), Bytes: 1 << 10, Partitions: 12, Copies: *copies}
		if _, err := race(ctx, c, newJob(r, fmt.Sprint("warm-up", i))); err != nil {
			return fmt.Errorf("warm-up: %w", err)
		}
	}
	for i, r := range rows {
		if r.Copies != *copies {
			continue
		}
		warm := r
		warm.Records = max(r.Records/10, 100)
		if _, err := race(ctx, c, newJob(warm, fmt.Sprint("warm", i))); err != nil {
			return fmt.Errorf("%s, first part: %w", r.Name, err)
		}
		if *short {
			r = warm
		}
		j := newJob(r, fmt.Sprint("row", i))
		before, _ := usageOf(pids)
		took, err := race(ctx, c, j)
		if err != nil {
			return fmt.Errorf("%s: %w", r.Name, err)
		}
		if r.Apart {
			report(lineSent(r), float64(r.Records)/took.sent.Seconds())
			report(lineRead(r), float64(r.Records)/(took.all-took.sent).Seconds())
			continue
		}
		report(r.Name, float64(r.Records)/took.all.Seconds())
		if after, ok := usageOf(pids); ok {
			brokers := after.brokers - before.brokers
			report(lineProcessor(r), float64(r.Records)/(after.self-before.self+brokers).Seconds())
			if brokers > 0 {
				report(lineBrokers(r), float64(r.Records)/brokers.Seconds())
			}
		}
		if r.Waits {
			report(lineSlow(*copies), j.slow())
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
		report(lineMemory(*copies), total/(1<<20))
	}
	return nil
}

// times are how long a job took from the first send on: until the producer had all acknowledgements, and until the
// consumer had checked the last record too.
type times struct {
	sent, all time.Duration
}

func race(ctx context.Context, c contestant, j *job) (took times, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	if err := c.create(ctx, j); err != nil {
		return took, err
	}
	if err := j.open(ctx, c); err != nil {
		return took, fmt.Errorf("first record of each partition: %w", err)
	}
	runtime.GC() // so that no job pays for another's garbage
	began := time.Now()
	both, ctx := errgroup.WithContext(ctx)
	sent := make(chan struct{})
	both.Go(func() error {
		defer close(sent)
		err := c.produce(ctx, j)
		took.sent = time.Since(began)
		if err != nil {
			return fmt.Errorf("produce: %w", err)
		}
		return nil
	})
	both.Go(func() error {
		if j.Apart {
			<-sent
		}
		if err := c.consume(ctx, j); err != nil {
			return fmt.Errorf("consume, with %d of %d records to read: %w", j.left.Load(), j.Records, err)
		}
		return nil
	})
	err = both.Wait()
	took.all = time.Since(began)
	return took, err
}

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"time"
)

// A topicDeleter is a system that can delete a run's topic. Without the deletion, the operating
// system would write the topic's data to disk during the next run.
type topicDeleter interface {
	systemUnderTest
	deleteTopic(ctx context.Context, topic string) error
}

// A baselineAndSamsaTimes holds the times of two back-to-back runs of one workload: index 0 for the
// baseline and index 1 for Samsa.
type baselineAndSamsaTimes [2]struct{ elapsed, cpu time.Duration }

// compareWithBaseline alternates short runs of Samsa and the baseline in one process. Other load on
// the hardware affects both runs of a pair about equally, so their ratio varies less than either
// throughput. It prints the medians over all pairs and the quartiles of the ratio.
func compareWithBaseline(ctx context.Context) error {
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
	fmt.Printf("| pairs: %d | limit | Samsa | Samsa / limit | half of the pairs | by processor time |\n|---|---|---|---|---|---|\n", *pairCount)
	for _, replicas := range []int{1, 3} {
		if err := measureAgainstBaseline(ctx, filepath.Join(dir, fmt.Sprint(replicas)), replicas); err != nil {
			return err
		}
	}
	return nil
}

// measureAgainstBaseline measures the workloads that have the given replica count, and prints a
// table row for each.
func measureAgainstBaseline(ctx context.Context, dir string, replicas int) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	s := setup{dir: dir, replicas: replicas}
	sides := []topicDeleter{newBaseline(s).(topicDeleter), newSamsa(s).(topicDeleter)}
	if *useBatches {
		sides[1] = newBatchedSamsa(s).(topicDeleter)
	}
	names := []string{"limit", "Samsa"}
	for i, c := range sides {
		var err error
		pprof.Do(ctx, pprof.Labels("contestant", names[i]), func(ctx context.Context) { err = c.start(ctx) })
		if err != nil {
			return err
		}
		defer func() { _ = c.stop() }()
	}
	for i, w := range workloads {
		if w.Replicas != replicas || w.SeparatePhases || !strings.Contains(w.Name, *rowFilter) {
			continue
		}
		switch {
		case *short:
			w.Records = max(w.Records/10, 100)
		case !w.Synchronous:
			w.Records *= 3 // Make the startup cost of producers and consumers negligible.
		}
		pairs := make([]baselineAndSamsaTimes, *pairCount+1)
		for n := range pairs {
			for k := range sides {
				side := (k + n) % 2 // Alternate which side runs first.
				j := newWorkloadRun(w, fmt.Sprintf("row%d-%d", i, n))
				var err error
				pprof.Do(ctx, pprof.Labels("contestant", names[side]), func(ctx context.Context) {
					pairs[n][side].elapsed, pairs[n][side].cpu, err = runAndDeleteTopic(ctx, sides[side], j)
				})
				if err != nil {
					return fmt.Errorf("%s: %s: %w", names[side], w.Name, err)
				}
			}
		}
		fmt.Println(formatBaselineComparisonRow(w, pairs[1:])) // The first pair is a warm-up.
	}
	return nil
}

// runAndDeleteTopic runs a workload, deletes its topic, and returns the run's elapsed time and CPU
// time.
func runAndDeleteTopic(ctx context.Context, c topicDeleter, j *workloadRun) (elapsed, cpu time.Duration, err error) {
	before := cpuTime()
	t, err := runWorkload(ctx, c, j)
	if err != nil {
		return 0, 0, err
	}
	return t.total, cpuTime() - before, c.deleteTopic(ctx, j.topic)
}

// formatBaselineComparisonRow formats the results of one workload as a Markdown table row.
func formatBaselineComparisonRow(w workload, pairs []baselineAndSamsaTimes) string {
	sorted := func(value func(p baselineAndSamsaTimes) float64) []float64 {
		var v []float64
		for _, p := range pairs {
			v = append(v, value(p))
		}
		slices.Sort(v)
		return v
	}
	perSecond := func(side int) string {
		v := sorted(func(p baselineAndSamsaTimes) float64 { return float64(w.Records) / p[side].elapsed.Seconds() })
		return formatNumber(v[len(v)/2])
	}
	speedRatios := sorted(func(p baselineAndSamsaTimes) float64 { return float64(p[0].elapsed) / float64(p[1].elapsed) })
	cpuRatios := sorted(func(p baselineAndSamsaTimes) float64 { return float64(p[0].cpu) / float64(p[1].cpu) })
	n := len(pairs)
	return fmt.Sprintf("| %s | %s | %s | %s | %s to %s | %s |", w.Name, perSecond(0), perSecond(1),
		formatNumber(speedRatios[n/2]), formatNumber(speedRatios[n/4]), formatNumber(speedRatios[n*3/4]), formatNumber(cpuRatios[n/2]))
}

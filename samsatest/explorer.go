package samsatest

import (
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// These let a replay reproduce a failure that also depends on the order of goroutines or partitions.
	replayAttempts         = 100
	realTimeReplayAttempts = 10

	hangWarningDelay = 30 * time.Second

	// baselineName is that of the subtests without faults. In virtual time there are none, because each bubble has its own cleanups.
	baselineName = "no-fault"
)

// An explorer makes the runs of one exploration, in virtual or real time.
type explorer struct {
	Exploration
	scenario func(*testing.T, *Cluster)
	testName string
	pkg      string
	isReplay bool

	names     vocabulary
	usesKafka atomic.Bool
	failed    atomic.Bool // runs in progress then end early

	pauses *pauseLog // nil in virtual time
}

// observe runs the scenario twice without faults, and twice more if it has random names.
func (x *explorer) observe(t *testing.T) (first, second observations) {
	t.Helper()
	first, second = x.runTwice(t)
	if x.names = learnVocabulary(first.sightings, second.sightings); x.names.stableWords != nil {
		return x.runTwice(t)
	}
	return first, second
}

func (x *explorer) runTwice(t *testing.T) (first, second observations) {
	t.Helper()
	const fails = "the scenario fails without any fault"
	conclusions := []string{fails, fails + " when it runs again; it must not keep state between runs, or depend on the order of goroutines"}
	if !x.RealTime {
		return x.runInBubble(t, nil, conclusions[0]).observed, x.runInBubble(t, nil, conclusions[1]).observed
	}
	if x.Parallel > 1 {
		conclusions = slices.Repeat([]string{fails + "; if its runs share a variable, port or database, set Exploration.Parallel to 1"}, 2)
	}
	var runs [2]*exploredRun
	x.runSubtests(t, []string{baselineName, baselineName}, len(runs), func(t *testing.T, i int) {
		runs[i] = x.runInRealTime(t, nil, conclusions[i])
	})
	if x.failed.Load() {
		t.FailNow()
	} else if slices.Contains(runs[:], nil) {
		t.Fatalf("samsatest: Explore: -run must also select the subtests %s.*, from which it learns the points", baselineName)
	}
	return runs[0].observed, runs[1].observed
}

// runSubtests calls fn in a subtest for each name, until one fails or limit have run. It returns their number, without
// those that -run filters out.
func (x *explorer) runSubtests(t *testing.T, names []string, limit int, fn func(t *testing.T, i int)) (runs int) {
	t.Helper()
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, min(x.Parallel, len(names)))
	for i, name := range names {
		slots <- struct{}{}
		if runs == limit || x.failed.Load() {
			break
		}
		started := make(chan bool, 1)
		running.Go(func() {
			passed := false // t.Run does not return if the scenario calls Fatal on a parent test
			defer func() {
				x.failed.CompareAndSwap(false, !passed)
				close(started)
				<-slots
			}()
			passed = t.Run(name, func(t *testing.T) {
				started <- true
				fn(t, i)
			})
		})
		if <-started {
			runs++
			x.delayNextRun()
		}
	}
	return runs
}

// runTrial runs the scenario with the faults, and in a replay repeats that until it fails. It returns nil if any attempt
// has reached all faults, and otherwise those that the last has missed.
func (x *explorer) runTrial(t *testing.T, faults trial) (missed trial) {
	t.Helper()
	missed = faults
	replay := replayCommand(t.Name(), x.pkg, x.RealTime)
	run := x.runInBubble
	attempts := replayAttempts
	if x.RealTime {
		run = x.runInRealTime
		attempts = realTimeReplayAttempts
	}
	if !x.isReplay {
		attempts = 1
	}
	for range attempts {
		r := run(t, faults, replay)
		if missed != nil {
			missed = r.unreached()
		}
	}
	return missed
}

// runInBubble runs the scenario with the faults. If it fails, runInBubble reports its events and the conclusion, and ends
// the test. It abandons the bubble if its clock stops.
func (x *explorer) runInBubble(t *testing.T, faults trial, conclusion string) *exploredRun {
	t.Helper()
	var run atomic.Pointer[exploredRun]
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if r := run.Load(); r != nil && r.mayLeakGoroutines() {
				ignoreLeakedGoroutines(recover())
			}
		}()
		synctest.Test(t, func(t *testing.T) {
			run.Store(x.newRun(t, faults))
			x.play(t, run.Load(), conclusion)
		})
	}()
	var watch clockWatch
	for warning := time.After(hangWarningDelay); ; {
		select {
		case <-done:
			if run.Load() == nil || run.Load().failed {
				t.FailNow()
			}
			return run.Load()
		case <-warning: // the test's log would not appear before its timeout
			fmt.Fprintf(os.Stderr, "samsatest: %s is still running after %v of real time; virtual time stops while a goroutine "+
				"loops without sleeping, or waits for a mutex, a socket or a file\n", t.Name(), hangWarningDelay)
		case <-time.After(clockCheckInterval):
			if r := run.Load(); r != nil {
				watch.cluster = r.cluster
				if err := watch.check(); err != nil {
					t.Fatalf("samsatest: Explore: %v", err)
				}
			}
		}
	}
}

// ignoreLeakedGoroutines resumes any panic other than that for the goroutines which outlive a bubble.
func ignoreLeakedGoroutines(panicked any) {
	if panicked != nil && !strings.Contains(fmt.Sprint(panicked), "main bubble goroutine has exited") {
		panic(panicked)
	}
}

// newRun starts the cluster of a run, which is reported if t fails.
func (x *explorer) newRun(t *testing.T, faults trial) *exploredRun {
	t.Helper()
	r := newExploredRun(faults, x.Lag)
	r.names = x.names.inSubtest(strings.TrimPrefix(t.Name(), x.testName))
	r.superseded = &x.failed
	t.Cleanup(func() {
		if r.failed = t.Failed(); r.failed {
			fmt.Fprintln(t.Output(), r.report(r.conclusion))
		}
	})
	cfg := x.Cluster
	if cfg.Brokers == 0 && !slices.ContainsFunc(faults, func(i injection) bool { return i.action == failover }) {
		cfg.Brokers = 1
	}
	if x.RealTime || x.usesKafka.Load() { // parallel runs and leaked clients make a dump of all goroutines slow
		r.cluster = startUnchecked(t, cfg, originWithoutDump())
	} else {
		r.cluster = start(t, cfg)
	}
	r.cluster.exploration = r
	r.cluster.pauses = x.pauses
	r.cluster.prepareForServices(t)
	return r
}

func (x *explorer) play(t *testing.T, r *exploredRun, conclusion string) {
	t.Helper()
	r.conclusion = conclusion
	defer r.end()
	defer func() {
		if v := recover(); v != nil {
			t.Errorf("samsatest: panic in the scenario: %v\n%s", v, debug.Stack())
		}
		x.failed.CompareAndSwap(false, t.Failed())
		x.usesKafka.Store(r.cluster.hasKafkaServices())
	}()
	x.scenario(t, r.cluster)
	if len(r.faults) == 0 && r.cluster.bypassesEndpoints() {
		t.Error("samsatest: no deployed service has used its Endpoint, so no fault would reach its clients; give them Endpoint.Addrs instead of Cluster.Addr")
	}
}

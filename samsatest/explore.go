package samsatest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
)

// A Fault is a kind of failure that [Explore] injects. Each can happen in production.
type Fault int

// The faults.
const (
	// Crash crashes an instance, as [Deployment.Crash] does, before or after a call, send or commit. After a call, its side
	// effects have happened, but its record is not committed. Before a call or send, the instance first has time to commit
	// its other work. It also crashes right after it has committed a call, and at up to seven moments within a call that
	// takes several milliseconds. In another run, its offset commits hang for 2.5 s before the crash, so that the records
	// of that time are repeated. If the scenario goes on within 5 s of a call, the restart also takes that long in one run, so that a
	// backlog builds up, or another build repeats the call.
	Crash Fault = iota + 1

	// Shutdown stops an instance cleanly at the start of a call, as a deploy does, and then starts a new one.
	Shutdown

	// Retry discards the result of a handler's call, as a failed transaction does, and repeats it in the same instance.
	Retry

	// LostResponse makes a send or commit fail with [samsa.ErrOutcomeUnknown]. It is stored in one run, and not in another.
	LostResponse

	// Rebalance suspends an instance at the start of a call, until a second one has taken over and reached the same record.
	// Both calls then run at once. The suspended instance is replaced afterwards, and both keep running.
	// In another run, a second instance joins until it has handled a key that the first one knows, which then gets it back.
	Rebalance

	// Lag delays the records of one topic, of one group, or of one group in one topic, so that others overtake them.
	Lag

	// Outage holds up one group in one topic for as long as the scenario's [Cluster.Advance], up to an hour, and extends that
	// call by as much. It applies only if the scenario's last input is followed by exactly one Advance. If cron jobs run in
	// that, it does not extend the call: a cron job is late without skipping a slot, and another group misses the first of several slots.
	Outage

	// Failover kills the leader of a partition at the first call or send, and restarts it 5 s later.
	Failover
)

// An Exploration configures [Explore]. The zero value has the defaults.
type Exploration struct {
	// Cluster configures the cluster of each run, as for [SetupConfig]. It must not use TCP or Dir. Zero Brokers means one,
	// or three in a run with a Failover. Fewer than three rule that fault out.
	Cluster Config

	// Runs limits the runs with faults. If there are more, they are a sample that covers each kind of fault for each group and
	// topic evenly. -1 means no limit.
	//
	// Zero means 200.
	Runs int

	// Seed selects the sample.
	Seed uint64

	// Pairs spends the runs that the single faults leave on two faults each, at different points of the run without faults.
	Pairs bool

	// Zombies adds a kind of Rebalance in which the suspended call continues only 5 s after the second instance has reached
	// its record. Its side effects then follow those of the key's next record, so any write without a version fails. In
	// production, that takes a process or a request that hangs for a whole session timeout.
	Zombies bool

	// Skip lists faults to leave out, such as Rebalance for a service that never has two instances.
	Skip []Fault

	// Lag is the delay of that fault.
	//
	// Zero means 5 s.
	Lag time.Duration
}

// Explore looks for the bugs of a service that only a fault reveals. It runs scenario without faults, and notes each handler
// call, send and commit of the services that it has started with [Cluster.Deploy]. It then runs it again for each [Fault] at each
// of those points, as a subtest, and stops at the first failure. That is reported with its events, and a command that replays it.
// The order of goroutines varies, so a replay makes up to 100 attempts.
//
// Each run has a new cluster, in its own [testing/synctest] bubble, so call Explore outside one. The scenario must create
// all its state anew, and assert only what holds whatever the faults. It uses a service through [Deployment.Call], and waits with
// [Cluster.WaitIdle] or a collector. A fault can make such a wait take many seconds of virtual time.
//
// The test also fails if the scenario does so without a fault, or has no point for one. If a run does not reach the point of its
// fault, its subtest is skipped.
func Explore(t *testing.T, scenario func(t *testing.T, c *Cluster)) {
	t.Helper()
	Exploration{}.Run(t, scenario)
}

// Run is [Explore] with the settings of e.
func (e Exploration) Run(t *testing.T, scenario func(t *testing.T, c *Cluster)) {
	t.Helper()
	if err := e.validate(); err != nil {
		t.Fatalf("samsatest: Explore: %v", err)
	}
	e.Runs, e.Lag = cmp.Or(e.Runs, 200), cmp.Or(e.Lag, 5*time.Second)
	first := e.runOnce(t, scenario, nil, "the scenario fails without any fault")
	second := e.runOnce(t, scenario, nil, "the scenario fails without any fault when it runs again; it must not keep state between runs, or depend on the order of goroutines")
	injections := append(planInjections(first.observed.sightings, second.observed.sightings, first.observed.consumed), first.observed.outages...)
	injections = slices.DeleteFunc(injections, func(i injection) bool {
		return slices.Contains(e.Skip, faultOfAction[i.action]) || i.action == zombie && !e.Zombies ||
			i.action == failover && (e.Cluster.Brokers == 1 || e.Cluster.Brokers == 2)
	})
	if len(injections) == 0 {
		t.Fatal("samsatest: Explore: the scenario has no point for a fault; start the service with Deploy, use the client that it passes, and wait for the service's work")
	}
	if e.Runs < 0 {
		e.Runs = math.MaxInt
	}
	trials, pkg := planTrials(injections, e.Runs, e.Pairs, e.Seed), testedPackage()
	attempts, isReplay := 1, slices.ContainsFunc(os.Args, replayPattern.MatchString)
	if isReplay {
		attempts = replayAttempts
	}
	var runs int
	var unreached []string
	for _, faults := range trials {
		passed := t.Run(faults.name(), func(t *testing.T) {
			runs++ // a subtest that -run filters out costs nothing
			if missed := e.runTrial(t, scenario, faults, attempts, replayCommand(t.Name(), pkg)); missed != nil {
				unreached = append(unreached, missed.String())
				t.Skipf("samsatest: the run never reached the point at which %v", missed)
			}
		})
		if !passed || runs == e.Runs {
			break
		}
	}
	if runs == 0 && isReplay {
		t.Fatal("samsatest: Explore: the scenario no longer has the point that -run selects, so the replay proves nothing; run the whole test")
	}
	if !t.Failed() && !isReplay {
		t.Logf("samsatest: %d of %d possible runs have passed", runs-len(unreached), len(trials))
	}
	if len(unreached) > 0 {
		t.Logf("samsatest: %d of %d runs never reached their fault, because the scenario varies or ends before it:\n%s", len(unreached), runs, strings.Join(unreached, "\n"))
	}
	if runs > 0 && len(unreached) == runs && !t.Failed() {
		t.Error("samsatest: Explore: no fault was reached")
	}
}

func (e Exploration) validate() error {
	switch {
	case !idle.HasMonotonicReading(time.Now()):
		return errors.New("it was called inside synctest.Test; call it directly, because each run gets its own bubble")
	case e.Cluster.TCP || e.Cluster.Dir != "":
		return errors.New("Cluster has TCP or Dir, but each run needs a new cluster in virtual time")
	case e.Runs < -1:
		return fmt.Errorf("Runs is %d; give 1 or more, 0 for 200, or -1 for no limit", e.Runs)
	case e.Lag < 0:
		return fmt.Errorf("Lag is %v; give a positive time, or 0 for 5 s", e.Lag)
	case slices.ContainsFunc(e.Skip, func(f Fault) bool { return f < Crash || f > Failover }):
		return fmt.Errorf("Skip is %v; give constants such as Crash or Rebalance", e.Skip)
	}
	return nil
}

const (
	// replayAttempts lets a replay reproduce a failure that also depends on the order of goroutines or partitions.
	replayAttempts = 100

	hangWarningDelay = 30 * time.Second
)

// runTrial repeats a run until it fails. It returns nil if any attempt has reached all faults, and otherwise those that the last has missed.
func (e Exploration) runTrial(t *testing.T, scenario func(*testing.T, *Cluster), faults trial, attempts int, replay string) (missed trial) {
	t.Helper()
	missed = faults
	for range attempts {
		if r := e.runOnce(t, scenario, faults, replay); missed != nil {
			missed = r.unreached()
		}
	}
	return missed
}

// runOnce runs the scenario with the faults. If it fails, runOnce reports its events and the conclusion, and ends the test.
func (e Exploration) runOnce(t *testing.T, scenario func(*testing.T, *Cluster), faults trial, conclusion string) (r *exploredRun) {
	t.Helper()
	defer time.AfterFunc(hangWarningDelay, func() { // the test's log would not appear before its timeout
		fmt.Fprintf(os.Stderr, "samsatest: %s is still running after %v of real time; virtual time stops while a goroutine waits for a mutex, a socket or a file\n",
			t.Name(), hangWarningDelay)
	}).Stop()
	synctest.Test(t, func(t *testing.T) {
		r = newExploredRun(faults, e.Lag)
		t.Cleanup(func() {
			if t.Failed() {
				fmt.Fprintln(t.Output(), r.report(conclusion))
			}
		})
		cfg := e.Cluster
		if cfg.Brokers == 0 && !slices.ContainsFunc(faults, func(i injection) bool { return i.action == failover }) {
			cfg.Brokers = 1
		}
		r.cluster = SetupConfig(t, cfg)
		r.cluster.exploration = r
		defer r.end()
		defer func() {
			if v := recover(); v != nil {
				t.Errorf("samsatest: panic in the scenario: %v\n%s", v, debug.Stack())
			}
		}()
		scenario(t, r.cluster)
	})
	return r
}

// testedPackage returns the import path of the package whose test is running.
func testedPackage() (path string) {
	for _, f := range callerFrames() {
		if strings.HasPrefix(f.function, "testing.") {
			break
		}
		slash := strings.LastIndexByte(f.function, '/') + 1
		name, _, _ := strings.Cut(f.function[slash:], ".")
		path = f.function[:slash] + strings.ReplaceAll(strings.TrimSuffix(name, "_test"), "%2e", ".")
	}
	return path
}

// replayPattern matches the argument with which [replayCommand] selects a fault.
var replayPattern = regexp.MustCompile(`/\^[a-z-]+:.*\$$`)

func replayCommand(testName, pkg string) string {
	levels := strings.Split(testName, "/")
	for i, level := range levels {
		levels[i] = "^" + regexp.QuoteMeta(level) + "$"
	}
	return fmt.Sprintf("replay: go test -run '%s' %s", strings.ReplaceAll(strings.Join(levels, "/"), "'", `'\''`), pkg)
}

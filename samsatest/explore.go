package samsatest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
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
	// backlog builds up, or another build repeats the call. It also crashes after a [Request], and while one hangs.
	//
	// Besides repeated side effects, this fault finds an idempotency key that depends on the batch or the build, a commit or
	// marker before the work, and work in the background.
	Crash Fault = iota + 1

	// Shutdown stops an instance cleanly at the start of a call or [Request], as a deploy does, and then starts a new one.
	Shutdown

	// Retry discards the result of a handler's call, as a failed transaction does, and repeats it in the same instance.
	Retry

	// LostResponse makes a send or commit fail with [samsa.ErrOutcomeUnknown]. It is stored in one run, and not in another.
	// A Kafka client loses its connection instead, and in a third run gets an error for its records. A [Request] times out
	// with or without its effect, is refused, or is refused six times in a row.
	LostResponse

	// Rebalance suspends an instance at the start of a call, until a second one has taken over and reached the same record.
	// Both calls then run at once. The suspended instance is replaced afterwards, and both keep running.
	// In another run, a second instance joins until it has handled a key that the first one knows, which then gets it back.
	// A Kafka client also loses partitions and gets them back during a slow [Request].
	Rebalance

	// Lag delays the records of one topic, of one group, or of one group in one topic, so that others overtake them.
	// It also delays a [Request], its response, or a Kafka client's produce request. In virtual time, the first Request
	// of each name also takes a minute.
	Lag

	// Outage holds up one group in one topic for as long as the scenario's [Cluster.Advance], up to an hour, and extends that
	// call by as much. It applies only if the scenario's last input is followed by exactly one Advance. If cron jobs run in
	// that, it does not extend the call: a cron job is late without skipping a slot, and another group misses the first of several slots.
	// See also Exploration.LongOutages.
	//
	// Skip this fault where the scenario asserts that something is not due yet, and give the service timeouts below an hour.
	// The fault finds, for example, a job that ignores late records.
	Outage

	// Failover kills the leader of a partition at the first call or send, and restarts it 5 s later. In other runs, a
	// Kafka producer with acks=1 loses a request that the leader has acknowledged.
	Failover
)

// An Exploration configures [Explore]. The zero value has the defaults.
//
// Faults are injected at points: the handler calls, sends, commits and requests of a run without faults. A point is named
// by group, topic, key and occurrence, without their random parts. [Retry] and [Crash] also stand for a failure of
// Samsa's own writes, such as a handler's transaction. No fault produces a malformed record or delays a table, and
// Explore does not try all orders of your goroutines. To test skipped cron slots, put an Advance between Scale(t, 0) and
// Scale(t, 1).
//
// Set Lag above your longest lease or timeout if that exceeds a minute. Three kinds of faults are off by default. Zombies
// finds a write without a version that replaces a newer one, Hangs finds a missing timeout, and LongOutages delays a
// group for several runs of a cron job.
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

	// RealTime runs the scenario outside a bubble, for code that stops virtual time: it uses sockets, or holds a contended
	// mutex during a request. A run then takes about ten seconds, mostly without using the CPU, and cannot call [Cluster.Advance].
	//
	// Its waits count only the time in which the process runs, so a busy machine makes them longer. If a wait or the service
	// fails, and the machine may be the cause, the run is repeated. After four such attempts, it fails as inconclusive.
	//
	// Without RealTime, Explore prints a goroutine that stops virtual time within seconds, and fails after two minutes, or
	// at once if it belongs to a Kafka client. With it, raise go test -timeout on a busy machine. A failed assertion is
	// never retried, so use WaitIdle instead of your own sleeps and timeouts.
	//
	// A run is repeated if a wait fails or gives up, or the service exits without a fault, after the process was paused for
	// 3 s in total. Later attempts need 3 s in one pause. That does not apply to a timeout of a minute or more, and all
	// timeouts are that long after a fault or with Kafka clients. A run is also repeated if a wait times out on active
	// goroutines, but none of them stays active.
	RealTime bool

	// Parallel limits the concurrent runs in RealTime. Set it to 1 if runs share a variable, a port or a database.
	//
	// Zero means 32.
	Parallel int

	// Hangs adds a kind of Lag in which a [Request] never gets its response. The test fails unless the service gives up on it
	// within 15 minutes, so any request without a timeout fails.
	Hangs bool

	// LongOutages adds a kind of Outage beside cron jobs, in which a group misses all slots but the last, for up to an hour.
	// Otherwise it is late only until the first slot has passed, which may be too short for a claim or a lease to expire.
	// It is the only Outage for a group whose first record comes at or after the first slot, as from the job itself. If no
	// further slot follows, that group is late by half of the remaining Advance.
	// Leave it off if the scenario needs several slots after the group's work.
	LongOutages bool
}

// Explore looks for the bugs of a service that only a fault reveals. It runs scenario without faults, and notes each handler
// call, send, commit and [Request] of the services that it has started with [Cluster.Deploy]. It then runs it again for each [Fault] at each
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
	e = e.withDefaults()
	x := &explorer{
		Exploration: e,
		scenario:    scenario,
		testName:    t.Name(),
		pkg:         testedPackage(),
		isReplay:    slices.ContainsFunc(os.Args, replayPattern.MatchString),
	}
	if e.RealTime {
		pauses, stop := watchPauses()
		defer stop()
		x.pauses = pauses
	}
	first, second := x.observe(t)
	injections := append(planInjections(first.sightings, second.sightings, first.consumed), first.outages...)
	hasShortOutage := slices.ContainsFunc(injections, func(i injection) bool { return i.long }) && !slices.Contains(e.Skip, Outage)
	injections = slices.DeleteFunc(injections, e.omits)
	if len(injections) == 0 {
		t.Fatal("samsatest: Explore: the scenario has no point for a fault; start the service with Deploy, use the client or endpoint that it passes, and wait for the service's work")
	}
	if e.Pairs && len(injections) >= e.Runs {
		t.Logf("samsatest: the single faults leave no run for Pairs; raise Runs above %d, or send fewer records", len(injections))
	}
	trials := planTrials(injections, e.Runs, e.Pairs, e.Seed)
	names := make([]string, len(trials))
	for i, faults := range trials {
		names[i] = faults.name()
	}
	unreached := make([]string, len(trials))
	runs := x.runSubtests(t, names, e.Runs, func(t *testing.T, i int) {
		if missed := x.runTrial(t, trials[i]); missed != nil {
			unreached[i] = missed.String()
			t.Skipf("samsatest: the run never reached the point at which %v", missed)
		}
	})
	unreached = slices.DeleteFunc(unreached, func(fault string) bool { return fault == "" })
	if runs == 0 && x.isReplay {
		t.Fatal("samsatest: Explore: the scenario no longer has the point that -run selects, so the replay proves nothing; run the whole test")
	}
	if !t.Failed() && !x.isReplay {
		t.Logf("samsatest: %d of %d possible runs have passed", runs-len(unreached), len(trials))
		if runs == e.Runs && runs < len(trials) {
			t.Log("samsatest: the others exceed the budget; set Exploration.Runs to -1 to run them all:\n" + describeOmitted(trials[runs:]))
		}
		if hasShortOutage && !e.LongOutages {
			t.Log("samsatest: a cron job has shortened an Outage; set Exploration.LongOutages to let it last until the last slot")
		}
	}
	if len(unreached) > 0 {
		t.Logf("samsatest: %d of %d runs never reached their fault, because the scenario varies or ends before it:\n%s", len(unreached), runs, strings.Join(unreached, "\n"))
	}
	if runs > 0 && len(unreached) == runs && !t.Failed() {
		t.Error("samsatest: Explore: no fault was reached")
	}
}

func (e Exploration) omits(i injection) bool {
	return slices.Contains(e.Skip, faultOfAction[i.action]) ||
		i.action == zombie && !e.Zombies ||
		i.action == hang && !e.Hangs ||
		i.long && !e.LongOutages ||
		i.action == stalledRequest && e.RealTime ||
		i.action == crashDuring && e.RealTime || // its name would vary with the call's duration
		i.action == failover && (e.Cluster.Brokers == 1 || e.Cluster.Brokers == 2)
}

func (e Exploration) withDefaults() Exploration {
	e.Lag = cmp.Or(e.Lag, 5*time.Second)
	if e.Runs = cmp.Or(e.Runs, 200); e.Runs < 0 {
		e.Runs = math.MaxInt
	}
	if e.Parallel = cmp.Or(e.Parallel, 32); !e.RealTime {
		e.Parallel = 1
	}
	return e
}

func (e Exploration) validate() error {
	switch {
	case inBubble():
		return errors.New("it was called inside synctest.Test; call it directly, because each run gets its own bubble")
	case e.Cluster.TCP || e.Cluster.Dir != "":
		return errors.New("Cluster has TCP or Dir, but each run needs a new cluster in memory")
	case e.Runs < -1:
		return fmt.Errorf("Runs is %d; give 1 or more, 0 for 200, or -1 for no limit", e.Runs)
	case e.Parallel < 0:
		return fmt.Errorf("Parallel is %d; give 1 or more, or 0 for 32", e.Parallel)
	case e.Lag < 0:
		return fmt.Errorf("Lag is %v; give a positive time, or 0 for 5 s", e.Lag)
	case slices.ContainsFunc(e.Skip, func(f Fault) bool { return f < Crash || f > Failover }):
		return fmt.Errorf("Skip is %v; give constants such as Crash or Rebalance", e.Skip)
	}
	return nil
}

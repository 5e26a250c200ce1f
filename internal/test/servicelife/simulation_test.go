package servicelife

import (
	"context"
	"flag"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
)

var showHistory = flag.Bool("story", false, "print the event history even if a simulation passes")

const day = 24 * time.Hour

// A deploymentProfile describes a kind of deployment. Heartbeats and polls make virtual time expensive: one
// day costs about 2 s of CPU time for one broker, 6 s for each consumer, and 70 s for three
// brokers. The profiles with default timeouts therefore spend most of their time shut down, and the
// profile that stays up uses slow heartbeats and stops its workers during long idle periods.
type deploymentProfile struct {
	name          string
	brokers       int
	config        samsa.Config
	restarts      bool
	unattended    bool          // the profile is one of TestYear
	steps         int           // number of operations in a full-length simulation
	minDuration   time.Duration // minimum virtual time of a full-length simulation
	maxActiveWait time.Duration // longest wait while the workers are running
	maxIdleWait   time.Duration // longest wait while the workers are stopped

	backupInterval time.Duration
}

// A seed uses profiles[seed%len(profiles)].
var profiles = []deploymentProfile{
	{name: "one broker", brokers: 1, restarts: true, steps: 200, minDuration: 28 * day, maxActiveWait: 8 * time.Minute, maxIdleWait: 90 * time.Minute,
		backupInterval: time.Minute},
	{name: "three brokers", brokers: 3, restarts: true, steps: 80, minDuration: 28 * day, maxActiveWait: 3 * time.Minute, maxIdleWait: 3 * time.Minute,
		backupInterval: 20 * time.Second},
	{name: "always up", brokers: 1, steps: 150, minDuration: 14 * day, maxActiveWait: 8 * time.Minute, maxIdleWait: 2 * day,
		config: samsa.Config{SessionTimeout: time.Hour, ElectionTimeout: 30 * time.Minute}, backupInterval: time.Hour},
}

// A simulation is the run of one seed. Only the test goroutine uses it; other goroutines share only
// the embedded model.
type simulation struct {
	*model
	deploymentProfile
	t           *testing.T
	seed, step  uint64
	ctx         context.Context // context of the current operation
	rng         *rand.Rand      // random source of the current operation
	cluster     *samsatest.Cluster
	embeddedID  samsa.BrokerID // the broker that the service embeds
	client      *samsa.Client
	producer    *samsa.Producer
	workers     *workers       // nil while the workers are stopped
	crashedAt   time.Time      // zero unless a broker is down after a crash
	clockBehind bool           // a broker's clock is behind that of the producers
	futureTimes bool           // a broker has stored times from the future, so a stop ages records by a day at most
	lostMachine samsa.BrokerID // the broker that cannot be started, or 0
	tempTopics  int            // number of temporary topics created so far
	indexStress *indexStress   // nil for most tests and half of the seeds of TestLife

	usedEnds []samsa.PartitionEnd // the ends at which appendConditionally has stored a record
	unrouted []string             // the records that the pattern's group has yet to receive
	sessions map[string]int       // the expected content of the table of sessions

	ledgerWorkers *workers       // nil while the workers are stopped, or the ledger is suspended
	remote        *remoteProcess // nil while it is stopped
	app           *runningApp    // nil while the workers are stopped
	agenda        agendaModel
	archive       backup.Store
	backup        *workers  // the latest call of backup.Run, which may have ended
	leaseWaitEnd  time.Time // until this time, Run may wait for the lease of its crashed predecessor
	disksErased   bool      // the next start must restore the archive
}

// The simulations run sequentially, because each measures the heap and goroutines of the whole
// process.
func TestLife(t *testing.T) {
	divisor := 20
	if sample.HasSeedCount() {
		divisor = 1
	}
	sample.Seeds(t, 0, len(profiles), func(t *testing.T, seed uint64) {
		p := profiles[seed%uint64(len(profiles))]
		p.steps, p.minDuration = p.steps/divisor, p.minDuration/time.Duration(divisor)
		p.maxIdleWait = min(p.maxIdleWait, p.minDuration/2)
		synctest.Test(t, func(t *testing.T) { runSimulation(t, p, seed, (*simulation).runRandomOperation) })
	})
}

// Random operations seldom move the log start past a value that awaits its compaction.
func TestOverwrittenValueBelowLogStartLeavesDiskOnTime(t *testing.T) {
	p := profiles[0]
	p.steps, p.minDuration = 1, 0
	synctest.Test(t, func(t *testing.T) {
		runSimulation(t, p, 0, func(sim *simulation) {
			compacted := sim.topics["profiles"]
			sim.withLock(func() { compacted.MaxCompactionLag = 10 * time.Minute })
			sim.must(sim.client.AlterTopic(sim.ctx, compacted.TopicConfig))
			write := func(key string) samsa.Offset {
				r := sim.newRecord(compacted.Name, healthy)
				sim.withLock(func() { r.key, r.tombstone = key, false })
				sim.send(r)
				return r.offset
			}
			sim.stopWorkers()
			write("overwritten")
			write("overwritten")
			sim.sleep(compacted.MaxCompactionLag / 2)
			write("later")
			sim.truncate(compacted, sim.client.Topic(compacted.Name).Partition(0), write("latest"))
			sim.sleep(compacted.MaxCompactionLag/2 + time.Second)
		})
	})
}

func (sim *simulation) runRandomOperation() { sim.chooseOperation().run(sim) }

func runSimulation(t *testing.T, p deploymentProfile, seed uint64, operate func(*simulation)) {
	sim := newSimulation(t, p, seed)
	defer sim.close()
	defer sim.reportResult()
	sim.indexStress = newIndexStress(t, seed)
	sim.hasSmallStateSegments = sim.indexStress != nil
	sim.runStep((*simulation).deployService)
	for range p.steps {
		sim.runStep(operate)
	}
	sim.runStep((*simulation).drainAndCheck)
}

func newSimulation(t *testing.T, p deploymentProfile, seed uint64) *simulation {
	return &simulation{model: newModel(), deploymentProfile: p, t: t, seed: seed, sessions: make(map[string]int), archive: storetest.Memory()}
}

// runStep runs an operation, and checks the invariants. Each operation gets its own random source, so that
// goroutine scheduling cannot affect the choices of later operations.
func (sim *simulation) runStep(do func(*simulation)) {
	sim.step++
	ctx, cancel := context.WithTimeout(sim.t.Context(), time.Hour)
	defer cancel()
	sim.ctx, sim.rng = ctx, rand.New(rand.NewPCG(sim.seed, sim.step))
	do(sim)
	sim.stressIndexes()
	sim.checkInvariants()
}

// reportResult logs a one-line summary, or calls reportFailure.
func (sim *simulation) reportResult() {
	if sim.reportFailure(); !sim.t.Failed() {
		sim.withLock(func() {
			sim.t.Logf("%s: %.0f days, %d records", sim.name, time.Since(sim.startedAt).Hours()/24, len(sim.records))
		})
		if sim.indexStress != nil {
			sim.t.Log(&sim.indexStress.Injector)
		}
	}
}

// reportFailure logs the event history and the violation if the simulation failed.
func (sim *simulation) reportFailure() {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	if sim.t.Failed() || *showHistory {
		sim.t.Log("event history:\n" + strings.Join(sim.history, "\n"))
	}
	if sim.t.Failed() {
		sim.t.Logf("seed %d (%s) violates %s", sim.seed, sim.name, sim.violation)
	}
}

// require ends the simulation with a violation of the named rule unless ok is true.
func (sim *simulation) require(ok bool, rule, format string, args ...any) {
	if !ok {
		sim.withLock(func() { sim.recordViolation(rule, format, args...) })
		sim.t.FailNow()
	}
}

// must ends the simulation with an availability violation if err is not nil. It is for calls that
// must succeed on a healthy cluster.
func (sim *simulation) must(err error) { sim.require(err == nil, "availability", "%v", err) }

// sleep advances virtual time, and then renews the operation's timeout, which turns a hung call
// into a violation.
func (sim *simulation) sleep(d time.Duration) {
	if d > maxRemoteSleep {
		sim.stopRemote()
	}
	time.Sleep(d)
	ctx, cancel := context.WithTimeout(sim.t.Context(), time.Hour)
	sim.t.Cleanup(cancel)
	sim.ctx = ctx
}

// eventually calls try until it succeeds. It ends the simulation if that takes longer than
// progressLimit.
func (sim *simulation) eventually(try func() error) {
	deadline := time.Now().Add(progressLimit)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			sim.must(err)
		}
		time.Sleep(250 * time.Millisecond)
	}
}

// logEvent adds a line to the event history. The caller must not hold mu.
func (sim *simulation) logEvent(format string, args ...any) {
	sim.withLock(func() { sim.logEventLocked(format, args...) })
}

func (sim *simulation) oneIn(n int) bool { return sim.rng.IntN(n) == 0 }

// randomDuration returns a positive random duration of at most d, in whole milliseconds.
func (sim *simulation) randomDuration(d time.Duration) time.Duration {
	return time.Duration(1+sim.rng.Int64N(d.Milliseconds())) * time.Millisecond
}

func pick[T any](sim *simulation, from ...T) T { return from[sim.rng.IntN(len(from))] }

package servicelife

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/service/ops"
)

var runYears = flag.Bool("year", false, "run TestYear")

const month = 365 * day / 12

// yearProfiles have the default settings.
var yearProfiles = []deploymentProfile{
	{name: "one", brokers: 1, restarts: true, unattended: true, backupInterval: 10 * time.Second},
	{name: "five", brokers: 5, restarts: true, unattended: true, backupInterval: 10 * time.Second},
}

// TestYear runs the service for a year in which disks, clocks and machines fail, and nobody calls an
// administrative function in response.
func TestYear(t *testing.T) {
	if !*runYears {
		t.Skip("a year takes minutes; run it with -year")
	}
	for _, p := range yearProfiles {
		t.Run(p.name, func(t *testing.T) {
			sample.Seeds(t, 0, 1, func(t *testing.T, seed uint64) {
				synctest.Test(t, func(t *testing.T) {
					sim := newSimulation(t, p, seed)
					defer sim.close()
					defer sim.reportResult()
					sim.runYear()
				})
			})
		})
	}
}

func (sim *simulation) runYear() {
	sim.runStep((*simulation).deployService)
	sim.runStep((*simulation).growQuorum)
	sim.runStep((*simulation).useEveryFeature)
	calendar := sim.planIncidents()
	var early footprint
	for m := 1; m <= 12; m++ {
		sim.logEvent("month %d", m)
		for _, incident := range calendar[m] {
			sim.runStep(incident)
			sim.runStep((*simulation).requireServiceResumed)
		}
		sim.runRoutineUntil(sim.startedAt.Add(time.Duration(m) * month))
		if m == 2 {
			early = sim.measureFootprint()
		}
	}
	late := sim.measureFootprint()
	sim.t.Logf("month 2: %+v; month 12: %+v", early, late)
	sim.require(late.isLevelWith(early), "growth", "the service uses %+v in month 12, but %+v in month 2", late, early)
	sim.runStep((*simulation).moveToEmptyDisks) // the archive must have survived the year too
	sim.runStep((*simulation).drainLedger)
}

// planIncidents returns the incidents of each month. The service's process runs without a restart from
// month 9 on, so that a leak can accumulate.
func (sim *simulation) planIncidents() map[int][]func(*simulation) {
	calendar := make(map[int][]func(*simulation))
	for _, i := range sim.rng.Perm(len(incidents)) {
		if incident := incidents[i]; sim.brokers >= incident.minBrokers {
			m := pick(sim, 1, 3, 4, 5, 8)
			if !incident.restarts {
				m = pick(sim, 1, 3, 4, 5, 8, 9, 10, 11)
			}
			calendar[m] = append(calendar[m], incident.run)
		}
	}
	calendar[6] = append(calendar[6], (*simulation).stopForTwoMonths)
	return calendar
}

// useEveryFeature creates the topics and files that appear only on first use or at the first stop, and
// would otherwise count as growth.
func (sim *simulation) useEveryFeature() {
	for _, name := range allTopics {
		sim.send(sim.newRecord(name, postponed), sim.newRecord(name, invalid))
	}
	for _, kind := range []paymentKind{aborting, retried, declined, unexportable} {
		sim.pay(payment{Account: sim.randomAccount(), Kind: kind})
	}
	sim.drainLedger()
	sim.changeSessions()
	sim.interveneInRetry()
	sim.shutDown()
	sim.startService()
	sim.startWorkers()
}

// runRoutineUntil runs the service's ordinary work. Its times count back from the end, so that all
// months end with records of the same ages.
func (sim *simulation) runRoutineUntil(end time.Time) {
	const interval = 5 * day
	for left := time.Until(end) / interval; left > 0; left-- {
		sim.runStep(func(sim *simulation) {
			sim.sleep(time.Until(end.Add(-left * interval)))
			sim.checkInvariants()
			sim.startWorkers()
			for _, name := range allTopics {
				sim.send(sim.newRecord(name, sim.randomBehavior()), sim.newRecord(name, healthy))
			}
			sim.sendPayments()
			sim.sendTasks()
			sim.commitBookmark()
			pick(sim, (*simulation).scheduleRecords, (*simulation).changeSessions)(sim)
			if left%2 == 1 {
				sim.serveTenant()
			}
		})
	}
	sim.sleep(time.Until(end))
}

// requireServiceResumed requires that every part of the service makes progress, and that nothing is left
// for an operator to repair.
func (sim *simulation) requireServiceResumed() {
	sim.startWorkers()
	sim.sendToEveryTopic()
	sim.commitBookmark()
	sim.sendTasks()
	sim.sendPayments()
	sim.drainLedger()
	sim.sleep(progressLimit + time.Second) // the invariants now require the records to be handled
	problems := slices.DeleteFunc(sim.checkHealth().Problems, func(p health.Problem) bool {
		return p.Severity == health.Advice || p.Kind == health.DeadLetters || p.Kind == health.FailingHandler // the workload's own
	})
	sim.require(len(problems) == 0, "health", "%v", problems)
}

func (sim *simulation) checkHealth() health.Report {
	return health.Check(sim.ctx, health.Config{Client: sim.client})
}

// A footprint is the resource usage of the service and all its brokers.
type footprint struct{ heap, goroutines, files, series int }

func (f footprint) isLevelWith(early footprint) bool {
	level := func(late, early int) bool { return late <= early+early/10 }
	return level(f.heap, early.heap) && level(f.goroutines, early.goroutines) && level(f.files, early.files) && level(f.series, early.series)
}

// measureFootprint restarts the service. Its heap is the memory that a kill releases, which leaves out the
// model, the fake disks and the archive. A clean stop would write to those.
func (sim *simulation) measureFootprint() (f footprint) {
	f.files = countFiles(sim.checkInvariants().files)
	for _, id := range sim.cluster.Brokers() {
		f.series += sim.countSeries(ops.Metrics(ops.MetricsConfig{Broker: sim.cluster.Broker(id)}))
	}
	sim.sleep(time.Minute) // those requests have woken the brokers
	running := sim.measureResources()
	sim.crashWith(sim.cluster.KillAll)
	sim.client, sim.producer = nil, nil
	sim.sleep(time.Minute) // pending timers reference the brokers
	stopped := sim.measureResources()
	f.heap, f.goroutines = running.heap-stopped.heap, running.goroutines-stopped.goroutines
	sim.startService()
	sim.startWorkers()
	return f
}

// countFiles leaves out the indexes of empty segments, which exist only if a checkpoint has followed the
// last roll.
func countFiles(files []diskFile) (n int) {
	segment := func(f diskFile) string { return fmt.Sprint(f.broker, strings.TrimSuffix(f.path, filepath.Ext(f.path))) }
	empty := make(map[string]bool)
	for _, f := range files {
		if filepath.Ext(f.path) == ".log" {
			empty[segment(f)] = f.size == 0
		}
	}
	for _, f := range files {
		if !strings.HasSuffix(f.path, "index") || !empty[segment(f)] {
			n++
		}
	}
	return n
}

func (sim *simulation) countSeries(metrics http.Handler) (n int) {
	response := httptest.NewRecorder()
	metrics.ServeHTTP(response, httptest.NewRequestWithContext(sim.ctx, http.MethodGet, "/metrics", nil))
	for line := range strings.Lines(response.Body.String()) {
		if strings.HasPrefix(line, "samsa_") {
			n++
		}
	}
	sim.require(n > 0, "availability", "no metrics: %s", response.Body)
	return n
}

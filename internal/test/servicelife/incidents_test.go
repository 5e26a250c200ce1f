package servicelife

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/osfile"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

// incidents are the failures of a year. Each returns when the cluster must have recovered by itself.
var incidents = []struct {
	run        func(*simulation)
	restarts   bool // it restarts the service's process
	minBrokers int
}{
	{func(sim *simulation) { sim.fillDisks(false) }, false, 1},
	{func(sim *simulation) { sim.fillDisks(true) }, true, 1},
	{func(sim *simulation) { sim.stepClock(clockError) }, false, 1},
	{func(sim *simulation) { sim.stepClock(-clockError) }, false, 1},
	{func(sim *simulation) { sim.startWithWrongClock(clockError) }, true, 1},
	{func(sim *simulation) { sim.startWithWrongClock(-clockError) }, true, 1},
	{func(sim *simulation) { sim.flipBit("__cluster") }, true, 1},
	{func(sim *simulation) { sim.flipBit("__consumer_offsets-") }, true, 1},
	{func(sim *simulation) { sim.flipBit(permanentTopic + "-") }, true, 1},
	{func(sim *simulation) { sim.flipBit(charges.Name + "-") }, true, 1},
	{restartAfter((*simulation).crash), true, 1},
	{(*simulation).scanFiles, false, 1},
	{(*simulation).loseMachineInPowerCut, true, 5},
	{(*simulation).replaceDiskOfFirstBroker, true, 5},
}

const clockError = 10 * 365 * day

func (sim *simulation) sendToEveryTopic() {
	for _, name := range allTopics {
		sim.send(sim.newRecord(name, healthy))
	}
}

// fillDisks lets another program take the last byte of every disk. Sends must resume when records expire.
func (sim *simulation) fillDisks(restart bool) {
	const retention = 5 * time.Minute
	cfg := samsa.TopicConfig{Name: "telemetry", Replicas: sim.brokers, Retention: retention}
	sim.must(sim.client.CreateTopic(sim.ctx, cfg))
	send := func() error {
		_, err := sim.producer.Send(sim.ctx, samsa.Record{Topic: cfg.Name, Value: make([]byte, 900<<10)})
		return err
	}
	for _, id := range sim.cluster.Brokers() {
		disk := sim.cluster.Disk(id)
		disk.Limit(1 << 30)
		defer disk.Limit(-1)
	}
	for range 160 { // more than a broker keeps free, including the space for handlers
		sim.must(send())
	}
	sim.sleep(time.Minute)
	sim.logEvent("fill all disks")
	for _, id := range sim.cluster.Brokers() {
		disk := sim.cluster.Disk(id)
		disk.Limit(disk.Used())
	}
	sim.require(send() != nil, "integrity", "a full disk has accepted a record")
	problems := sim.checkHealth().Problems
	critical := slices.ContainsFunc(problems, func(p health.Problem) bool { return p.Kind == health.DiskFull && p.Severity == health.Critical })
	sim.require(critical, "health", "the disks are full, but the problems are %v", problems)
	if restart {
		sim.crash()
		sim.openBrokers()
	}
	sim.sleep(retention + 2*progressLimit)
	if restart {
		sim.startService()
	}
	sim.must(send())
	sim.must(sim.client.DeleteTopic(sim.ctx, cfg.Name))
	sim.withLock(func() { sim.upSince = time.Now() })
}

// stepClock makes the clock of the service's machine wrong for a few minutes.
func (sim *simulation) stepClock(offset time.Duration) {
	sim.prepareForWrongClock()
	sim.setClock(sim.embeddedID, offset)
	sim.workWithWrongClock()
	sim.setClock(sim.embeddedID, 0)
	sim.recoverFromWrongClock()
}

// startWithWrongClock runs the service once while the clock of one machine is wrong.
func (sim *simulation) startWithWrongClock(offset time.Duration) {
	id := pick(sim, sim.cluster.Brokers()...)
	sim.prepareForWrongClock()
	sim.shutDown()
	sim.setClock(id, offset)
	sim.startService()
	sim.workWithWrongClock()
	sim.shutDown()
	sim.setClock(id, 0)
	sim.startService()
	sim.recoverFromWrongClock()
}

// prepareForWrongClock leaves records and a waiting task for a wrong clock to act on.
func (sim *simulation) prepareForWrongClock() {
	sim.sendToEveryTopic()
	sim.planTask(task{Account: sim.randomAccount()}, day)
}

// setClock also updates the model. Unless other brokers outvote it, a clock that is ahead delivers all waiting
// tasks, and one that is behind holds them until its correction.
func (sim *simulation) setClock(id samsa.BrokerID, offset time.Duration) {
	sim.logEvent("set the clock offset of broker %d to %v", id, offset)
	sim.must(sim.cluster.SetClockOffset(id, offset))
	now, alone := time.Now(), sim.brokers == 1
	for _, t := range sim.agenda.tasks {
		early := offset > 0 && t.due.After(now)
		late := sim.clockBehind && t.due.After(sim.agenda.clockSetAt) && t.due.Before(now)
		if alone && (early || late) {
			t.due = now
		}
	}
	sim.clockBehind, sim.agenda.clockSetAt = offset < 0, now
	sim.futureTimes = sim.futureTimes || alone && offset > 0
}

func (sim *simulation) workWithWrongClock() {
	sim.startWorkers()
	sim.sleep(time.Minute)
	sim.sendToEveryTopic()
	for _, age := range []time.Duration{10 * time.Minute, 400 * day} {
		sim.sendAt(time.Now().Add(-age), sim.newRecord(pick(sim, allTopics...), healthy))
	}
	sim.sendPayments()
	sim.wakeScheduler()
	sim.sleep(time.Minute)
}

// wakeScheduler sends a task that is due. In a bubble, the scheduler does not poll for steps of the clock.
func (sim *simulation) wakeScheduler() { sim.planTask(task{Account: sim.randomAccount()}, 0) }

// recoverFromWrongClock tells the model that ages may count from now on. No record may go early.
func (sim *simulation) recoverFromWrongClock() {
	sim.wakeScheduler()
	sim.sleep(cleanupLimit)
	sim.withLock(func() { sim.restartAges(time.Now()) })
}

// stopForTwoMonths leaves unread records in a stopped service. They must outlast its start.
func (sim *simulation) stopForTwoMonths() {
	sim.stopWorkers()
	unread := []*record{sim.newRecord("orders", healthy), sim.newRecord("mails", healthy)}
	sim.send(unread...)
	sim.shutDown()
	sim.sleep(60 * day)
	sim.startService()
	sim.sleep(time.Hour)
	sim.startWorkers()
	sim.sleep(progressLimit)
	for _, r := range unread {
		sim.require(sim.isHandled(r), "durability", "%v has expired during the stop, and was never handled", r)
	}
}

// flipBit damages the first batch of a segment. After the daily scrub, the broker must be able to restart
// from its files.
func (sim *simulation) flipBit(dirPrefix string) {
	const firstRecord = 64 // its position in a segment
	sim.drainLedger()
	sim.sleep(progressLimit) // the archive catches up
	f := pick(sim, slices.DeleteFunc(sim.checkInvariants().files, func(f diskFile) bool {
		return !strings.HasPrefix(f.dir, dirPrefix) || filepath.Ext(f.path) != ".log" || f.size <= firstRecord
	})...)
	sim.logEvent("flip a bit in %s of broker %d", f.path, f.broker)
	sim.must(sim.cluster.Disk(f.broker).FlipBit(f.path, firstRecord, 1))
	sim.sleep(day + time.Hour)
	sim.crash()
	sim.startService()
}

// scanFiles has the effect of a virus scanner on Windows: for a while, files cannot be replaced or removed.
func (sim *simulation) scanFiles() {
	const scanTime = 20 * time.Second
	sim.logEvent("another program reads all files")
	for _, id := range sim.cluster.Brokers() {
		fault := logtest.Fault{Op: logtest.Rename | logtest.Remove, Every: 1, Err: osfile.ErrInUse}
		time.AfterFunc(scanTime, sim.cluster.Disk(id).Inject(fault))
	}
	sim.sendToEveryTopic()
	sim.sendPayments()
	sim.must(sim.client.DeleteTopic(sim.ctx, sim.createTempTopic(1)))
	sim.sleep(scanTime + progressLimit)
	for _, id := range sim.cluster.Brokers() {
		sim.must(sim.cluster.Broker(id).Err())
	}
}

// serveTenant runs a scheduled job in a topic and a group of its own. It deletes only the topic, and leaves
// the group and the handlers' topics to the cluster.
func (sim *simulation) serveTenant() {
	name := sim.createTempTopic(2)
	sim.logEvent("serve the tenant %s", name)
	_, err := sim.producer.Send(sim.ctx, samsa.Record{Topic: name, Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(longWait))}})
	sim.must(err)
	ctx, cancel := context.WithTimeout(sim.ctx, longWait+10*time.Second)
	defer cancel()
	var done atomic.Bool
	sim.must(handle.Run(ctx, sim.client, handle.Config{Group: fmt.Sprint("tenant-", sim.tempTopics), Topics: []string{name}}, func(context.Context, samsa.Record) error {
		done.Store(true)
		return nil
	}))
	sim.require(done.Load(), "progress", "the job of %s was not handled", name)
	sim.must(sim.client.DeleteTopic(sim.ctx, name))
}

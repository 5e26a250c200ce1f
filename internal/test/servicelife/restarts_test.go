package servicelife

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// deployService is the first operation of a simulation. It creates the cluster and starts the service.
func (sim *simulation) deployService() {
	var err error
	sim.cluster, err = samsatest.New(sim.brokerContext(), samsatest.Config{Brokers: sim.brokers, Broker: sim.config, Logger: sim.clusterLogger(), Timeout: 2 * progressLimit})
	sim.must(err)
	sim.must(sim.cluster.Client().Close()) // this client is unused, and its polls are expensive
	for _, cfg := range topicConfigs {
		sim.withLock(func() { sim.topics[cfg.Name] = &topic{TopicConfig: cfg} })
	}
	sim.withLock(func() { sim.topics[bookmarks] = &topic{Name: bookmarks, Compact: true} })
	sim.startService()
	sim.must(sim.client.CreateTopic(sim.ctx, samsa.TopicConfig{Name: bookmarks}))
	sim.commitBookmark()
	sim.beginIndexStress()
	sim.startWorkers()
	sim.sleep(10 * time.Second)
}

// drainAndCheck is the last operation of a simulation. It makes every record healthy, and then requires
// all pending work to complete without leaving records, files or memory behind. It ends with a restore,
// so that every profile has one.
func (sim *simulation) drainAndCheck() {
	sim.drainLedger()
	sim.finishDueTasks()
	sim.logEvent("fix the handlers, and finish all work")
	lastDue := time.Now().Add(postponeDelay)
	sim.withLock(func() {
		for _, r := range sim.records {
			r.handlerBehavior = healthy
			if r.outcome == sendAccepted {
				lastDue = latest(lastDue, r.notBefore)
			}
		}
	})
	sim.stopRemote()
	sim.stopWorkers()
	sim.removeDeadLetters(1, false)
	if remaining := max(sim.minDuration-time.Since(sim.startedAt), time.Until(lastDue), postponeDelay); sim.restarts {
		sim.shutDown()
		sim.sleep(remaining)
		sim.startService()
	} else {
		sim.wait(remaining)
	}
	sim.startWorkers()
	sim.sleep(progressLimit + time.Second)
	for _, f := range sim.checkInvariants().files {
		sim.require(!strings.HasPrefix(f.dir, handlerGroup+".again") || len(f.records) == 0, "expiry", "%s keeps handled letters", f.path)
		sim.require(!strings.HasPrefix(f.dir, tempTopicPrefix), "files", "%s outlives its topic", f.path)
	}
	sim.withLock(func() {
		for _, r := range sim.records {
			if r.awaitsDelivery(time.Now()) && (r.missingSince.IsZero() || r.isWaiting()) {
				sim.recordViolation("progress", "%v is never finished", r)
			}
		}
	})
	sim.drainLedger()
	sim.checkResources()
	sim.sendTasks()
	sim.routeByPattern()
	sim.moveToEmptyDisks()
	if sim.restarts {
		sim.loseCluster() // both clusters have the same leader epochs, so those do not reveal the loss
	}
	sim.drainLedger()
	sim.requireRouted()
	sim.drainAgenda()
}

// close stops the workers and the cluster. synctest fails the test if any goroutine remains
// afterwards.
func (sim *simulation) close() {
	sim.stopWorkers()
	sim.stopRemote()
	sim.stopBackup()
	if sim.cluster != nil {
		if err := sim.cluster.Close(); err != nil {
			sim.t.Error(err)
		}
	}
}

// workingMachines returns the brokers that can be started.
func (sim *simulation) workingMachines() []samsa.BrokerID {
	return slices.DeleteFunc(sim.cluster.Brokers(), func(id samsa.BrokerID) bool { return id == sim.lostMachine })
}

func (sim *simulation) openBrokers() {
	for _, id := range sim.workingMachines() {
		if sim.cluster.Broker(id) == nil {
			sim.damageIndex(id)
			sim.must(sim.cluster.Restart(sim.brokerContext(), id))
		}
	}
}

// startBrokers starts the brokers that are down, and waits until all replicas are in sync, or, while a
// machine is lost, until all partitions have a leader.
func (sim *simulation) startBrokers() {
	sim.openBrokers()
	for _, id := range sim.workingMachines() {
		sim.must(sim.cluster.Broker(id).Ready(sim.ctx))
	}
	sim.eventually(func() error {
		if info := sim.cluster.Broker(sim.embeddedID).Client().Cluster(); len(info.Offline) > 0 || len(info.UnderReplicated) > 0 && sim.lostMachine == 0 {
			return fmt.Errorf("the cluster does not recover: %+v", info)
		}
		return nil
	})
	sim.withLock(func() {
		sim.upSince = time.Now()
		if sim.futureTimes && !sim.stoppedAt.IsZero() && time.Since(sim.stoppedAt) > day {
			sim.restartAges(time.Now())
		}
		sim.applyStart(!sim.crashedAt.IsZero())
		if !sim.crashedAt.IsZero() {
			sim.applyCrashRecovery(sim.crashedAt)
		}
	})
	sim.crashedAt = time.Time{}
}

// startService runs the service's startup code, which is unaware of any changes that an operator
// has made to the topics.
func (sim *simulation) startService() {
	sim.embeddedID = pick(sim, sim.workingMachines()...)
	sim.logEvent("start the service on broker %d", sim.embeddedID)
	sim.startBrokers()
	sim.client = sim.cluster.Broker(sim.embeddedID).Client()
	sim.startBackup()
	for _, cfg := range slices.Concat(topicConfigs, ledgerTopics, []samsa.TopicConfig{sessionsTopic}) {
		if t := sim.topics[cfg.Name]; t != nil { // otherwise EnsureTopic would raise a lowered limit
			cfg.Retention = t.Retention
		}
		sim.must(sim.client.EnsureTopic(sim.ctx, cfg))
	}
	var err error
	sim.producer, err = sim.client.NewProducer(samsa.ProducerConfig{})
	sim.must(err)
}

// restartAfter returns an operation that stops all brokers by calling stop, and starts them again
// up to several days later.
func restartAfter(stop func(*simulation)) func(*simulation) {
	return func(sim *simulation) {
		sim.sendTasksIfRunning()
		sim.sendPayments()
		stop(sim)
		sim.sleep(sim.randomDuration(pick(sim, time.Second, 10*time.Minute, 2*day, 9*day)))
		sim.startService()
		if !sim.oneIn(4) {
			sim.startWorkers()
		}
		if !sim.oneIn(4) {
			sim.checkInvariants()
			sim.sleep(cleanupLimit + time.Second)
		}
	}
}

// shutDown stops the service gracefully, which must deliver all records in flight.
func (sim *simulation) shutDown() {
	sim.awaitLease()
	sim.stopWorkers()
	records := sim.sendWithoutCallback()
	sim.logEvent("Shutdown")
	sim.backup.stop() // the service does not wait for Run
	sim.must(sim.cluster.Broker(sim.embeddedID).Shutdown(sim.ctx))
	sim.assumeStored(records)
	sim.closeBrokers()
}

var droppedPattern = regexp.MustCompile(`dropped (\d+) records`)

// closeAbruptly stops the service with Close, which must report how many records it dropped.
func (sim *simulation) closeAbruptly() {
	sim.stopWorkers()
	sim.sendAsync()
	records := sim.sendWithoutCallback()
	sim.backup.crashed.Store(true)
	err := sim.cluster.Broker(sim.embeddedID).Close()
	sim.logEvent("Close: %v", err)
	dropped := 0
	if match := droppedPattern.FindStringSubmatch(fmt.Sprint(err)); match != nil {
		dropped, err = strconv.Atoi(match[1])
	}
	sim.must(err)
	sim.assumeStored(records[:max(len(records)-dropped, 0)]) // the records share one key, so the dropped ones are the last
	sim.closeBrokers()
}

func (sim *simulation) assumeStored(records []*record) {
	sim.withLock(func() {
		for _, r := range records {
			r.outcome = sendAccepted
		}
	})
}

func (sim *simulation) closeBrokers() {
	sim.withLock(func() { sim.stoppedAt = time.Now() })
	sim.stopBackup()
	for _, id := range sim.cluster.Brokers() {
		sim.must(sim.cluster.Broker(id).Close())
	}
	sim.must(sim.cluster.KillAll()) // marks the closed brokers as down
}

func (sim *simulation) crash() {
	sim.sendAsync()
	if sim.oneIn(2) {
		sim.sleep(sim.randomDuration(2 * time.Second))
	}
	if sim.oneIn(2) {
		sim.logEvent("crash")
		sim.crashWith(sim.cluster.KillAll)
	} else {
		sim.logEvent("power cut")
		sim.crashWith(sim.cluster.PowerFailAll)
	}
}

func (sim *simulation) crashWith(killBrokers func() error) {
	for _, w := range []*workers{sim.workers, sim.ledgerWorkers, sim.backup} {
		if w != nil {
			w.crashed.Store(true)
		}
	}
	if sim.app != nil {
		sim.app.crashed.Store(true)
	}
	sim.withLock(func() { sim.stoppedAt = time.Now() })
	sim.crashedAt = time.Now()
	sim.must(killBrokers())
	sim.stopBackup()
	sim.stopWorkers()
}

// restartPeer takes down a broker other than the embedded one for a while. The service keeps
// running.
func (sim *simulation) restartPeer() {
	id := pick(sim, slices.DeleteFunc(sim.cluster.Brokers(), func(id samsa.BrokerID) bool { return id == sim.embeddedID })...)
	sim.sendTasksIfRunning()
	sim.sendPayments()
	if sim.oneIn(2) {
		sim.logEvent("shut down broker %d", id)
		sim.must(sim.cluster.Broker(id).Shutdown(sim.ctx))
	} else {
		sim.logEvent("cut the power of broker %d", id)
		sim.crashedAt = time.Now()
	}
	sim.must(sim.cluster.PowerFail(id))
	sim.withLock(func() { sim.upSince, sim.stoppedAt = time.Now(), time.Now() })
	sim.sendTraffic()
	sim.sendPayments()
	sim.wait(sim.randomDuration(sim.maxActiveWait))
	sim.logEvent("start broker %d", id)
	sim.startBrokers()
}

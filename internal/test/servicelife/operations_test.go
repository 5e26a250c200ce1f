package servicelife

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

// An operation acts on the cluster and updates the model. All brokers are up when it begins and
// when it ends.
type operation struct {
	weight  int
	run     func(*simulation)
	applies func(deploymentProfile) bool // nil if the operation applies to every profile
}

var operations = []operation{
	{20, (*simulation).sendTraffic, nil},
	{12, (*simulation).waitWithWorkers, nil},
	{7, (*simulation).waitWithoutWorkers, nil},
	{2, (*simulation).stopWorkers, nil},
	{1, (*simulation).handlerOutage, nil},
	{1, (*simulation).floodWithWaitingRecords, nil},
	{5, (*simulation).scheduleRecords, nil},
	{1, (*simulation).resetAfterWaitingRecordExpired, nil},
	{1, (*simulation).handleInBatches, nil},
	{1, (*simulation).pauseBacklog, nil},
	{3, (*simulation).commitBookmark, nil},
	{6, (*simulation).appendConditionally, nil},
	{3, (*simulation).churnTempTopics, nil},
	{3, (*simulation).routeByPattern, nil},
	{6, (*simulation).checkTable, nil},
	{3, (*simulation).alterRetention, nil},
	{2, (*simulation).addPartition, nil},
	{3, (*simulation).recreateTopic, nil},
	{3, (*simulation).deleteBefore, nil},
	{3, (*simulation).resetGroup, nil},
	{2, (*simulation).failSend, nil},
	{1, (*simulation).testPipeline, nil},
	{5, func(sim *simulation) { sim.removeDeadLetters(2, sim.oneIn(4)) }, nil},
	{5, (*simulation).sendPayments, nil},
	{3, (*simulation).rebalanceTotals, nil},
	{1, (*simulation).floodOneAccount, mayRestart}, // checkResources would take the full log caches for a leak
	{1, (*simulation).chargePerRecord, nil},
	{1, (*simulation).addLedgerPartition, nil},
	{2, (*simulation).changeSessions, nil},
	{4, (*simulation).sendTasks, nil},
	{3, (*simulation).changeTask, nil},
	{2, (*simulation).interveneInRetry, nil},
	{2, (*simulation).rebalanceAgenda, nil},
	{1, (*simulation).startStaging, nil},
	{1, (*simulation).moveToEmptyDisks, mayRestart},
	{2, (*simulation).loseCluster, mayRestart},
	{4, restartAfter((*simulation).shutDown), mayRestart},
	{2, restartAfter((*simulation).closeAbruptly), mayRestart},
	{3, restartAfter((*simulation).crash), mayRestart},
	{5, (*simulation).restartPeer, func(p deploymentProfile) bool { return p.brokers > 1 }},
}

func mayRestart(p deploymentProfile) bool { return p.restarts }

func (sim *simulation) chooseOperation() operation {
	var weighted []operation
	for _, op := range operations {
		if op.applies == nil || op.applies(sim.deploymentProfile) {
			weighted = append(weighted, slices.Repeat([]operation{op}, op.weight)...)
		}
	}
	return pick(sim, weighted...)
}

// wait advances virtual time by d, either idle or with a trickle of records, and checks the
// invariants at intervals.
func (sim *simulation) wait(d time.Duration) {
	const parts = 4
	sim.logEvent("wait for %v", d)
	trickle := sim.oneIn(2)
	for range parts {
		sim.suspendIdleLedger()
		if trickle {
			for _, name := range allTopics {
				sim.send(sim.newRecord(name, healthy))
			}
		}
		sim.sleep((d / parts).Truncate(time.Millisecond))
		sim.checkInvariants()
	}
}

func (sim *simulation) waitWithWorkers() {
	sim.startWorkers()
	sim.wait(sim.randomDuration(sim.maxActiveWait))
}

func (sim *simulation) waitWithoutWorkers() {
	if sim.workers == nil && time.Since(sim.agenda.stoppedAt)+sim.maxIdleWait > maxAgendaDowntime {
		sim.finishDueTasks()
	}
	sim.stopWorkers()
	sim.wait(sim.randomDuration(sim.maxIdleWait))
}

func (sim *simulation) alterRetention() {
	t := sim.topics[pick(sim, "orders", "mails", "carts")]
	d := pick(sim, time.Minute, 5*time.Minute, time.Hour, day, 7*day)
	sim.logEvent("set Retention of %s to %v", t.Name, d)
	// The model uses the shorter retention while the call is in flight.
	sim.withLock(func() { t.setRetention(min(d, t.retention())) })
	sim.must(sim.client.AlterTopic(sim.ctx, samsa.TopicConfig{Name: t.Name, Retention: d}))
	sim.sleep(time.Second) // wait until all brokers have the change
	sim.withLock(func() { t.setRetention(d) })
}

func (sim *simulation) addPartition() {
	t := sim.topics[pick(sim, allTopics...)]
	sim.logEvent("add partition %d to %s", t.Partitions, t.Name)
	sim.must(unexported.Router(sim.client).TopicAdmin().Grow(sim.ctx, t.Name, t.Partitions+1)) // even if it is compacted, as Kafka's tools do
	sim.withLock(func() { t.Partitions, sim.rebalancedAt = t.Partitions+1, time.Now() })
}

func (sim *simulation) recreateTopic() {
	cfg := pick(sim, topicConfigs...)
	sim.logEvent("delete and recreate %s", cfg.Name)
	sim.must(sim.client.DeleteTopic(sim.ctx, cfg.Name))
	sim.withLock(func() {
		old := sim.topics[cfg.Name]
		old.deletedAt = time.Now()
		for _, r := range old.records {
			r.waiveDelivery(skipped)
		}
		sim.topics[cfg.Name] = &topic{TopicConfig: cfg, recreatedAt: time.Now()}
	})
	sim.sleep(pick(sim, 0, 11*time.Second))
	sim.must(sim.client.CreateTopic(sim.ctx, cfg))
	sim.withLock(func() { sim.rebalancedAt = time.Now() })
	if !cfg.Compact && sim.oneIn(2) {
		sim.send(sim.newRecord(cfg.Name, invalid)) // this dead letter may have the same source offset as an older one
	}
}

func (sim *simulation) deleteBefore() {
	t := sim.topics[pick(sim, allTopics...)]
	p := sim.client.Topic(t.Name).Partition(samsa.PartitionID(sim.rng.IntN(t.Partitions)))
	info, err := p.Info(sim.ctx)
	sim.must(err)
	sim.truncate(t, p, max(info.HighWatermark-samsa.Offset(sim.rng.IntN(8)), 0))
}

func (sim *simulation) truncate(t *topic, p *samsa.Partition, before samsa.Offset) {
	sim.logEvent("delete %s/%d before %d", t.Name, p.ID(), before)
	sim.withLock(func() {
		for _, r := range slices.Concat(t.records, t.holes) {
			r.truncated = r.truncated || r.partition == p.ID() && 0 <= r.offset && r.offset < before
		}
	})
	_, err := p.DeleteBefore(sim.ctx, before)
	sim.must(err)
}

// resetGroup resets the handlers' group, either to skip its backlog or to repeat all records.
func (sim *simulation) resetGroup() {
	sim.stopWorkers()
	if sim.oneIn(2) {
		sim.removeDeadLetters(2, false)
	}
	start, name := samsa.StartEarliest, "earliest"
	if sim.oneIn(2) {
		start, name = samsa.StartLatest, "latest"
	}
	topics := pick(sim, nil, []string{pick(sim, handledTopics...)})
	group := sim.client.Group(handlerGroup)
	if committed, _ := group.Positions(sim.ctx, start); len(committed) == 0 {
		topics = handledTopics // a group without commits needs explicit topic names
	}
	sim.logEvent("reset the handlers to %s in topics %v", name, topics)
	sim.eventually(func() error { return group.Reset(sim.ctx, start, topics...) }) // fails until crashed members have timed out
	info, err := group.Info(sim.ctx)
	sim.must(err)
	sim.withLock(func() {
		for _, p := range info.Partitions {
			if t := sim.topics[p.Topic]; t != nil && (topics == nil || slices.Contains(topics, p.Topic)) {
				sim.applyReset(t, p, start)
			}
		}
	})
}

func (m *model) applyReset(t *topic, p samsa.GroupPartition, start samsa.Start) {
	now := time.Now()
	for _, r := range t.records {
		if r.partition == p.Partition {
			r.applyResetToWaiting()
		}
		switch {
		case r.partition != p.Partition || r.offset < 0 || r.requeued:
		case start == samsa.StartLatest, r.offset < p.Committed && r.mayBeDeleted(now) && !r.isWaiting():
			r.waiveDelivery(skipped)
		default:
			r.delivery = pending
			r.scheduleDelivery(now)
		}
	}
}

// removeDeadLetters requeues or drops the dead letters of one in n records. Most of these records
// become healthy, so that their next attempt succeeds.
func (sim *simulation) removeDeadLetters(n int, drop bool) {
	letters := sim.checkInvariants().deadLetters
	for _, r := range slices.SortedFunc(maps.Keys(letters), func(a, b *record) int { return a.id - b.id }) {
		if (r.id+len(sim.records))%n != 0 { // sim.rng is not used, because the set of dead letters depends on scheduling
			continue
		}
		remove, verb := handle.SendBack, "send back"
		if drop {
			remove, verb = handle.Drop, "drop"
		}
		sim.withLock(func() {
			sim.logEventLocked("%s %v", verb, r)
			r.hasDeadLetter = false
			if r.id%4 != 0 {
				r.handlerBehavior = healthy
			}
			if !drop {
				r.delivery, r.requeued, sim.rebalancedAt = pending, true, time.Now()
				r.scheduleDelivery(time.Now())
			}
		})
		sim.must(remove(sim.ctx, sim.client, handlerGroup, letters[r]...))
		sim.withLock(func() { r.deadLetterRemovedAt = time.Now() })
	}
}

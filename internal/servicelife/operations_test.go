package servicelife

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// An operation acts on the cluster and updates the model. It begins and ends with all brokers up.
type operation struct {
	weight  int
	run     func(*life)
	applies func(profile) bool // nil means always
}

var operations = []operation{
	{20, (*life).traffic, nil},
	{12, (*life).work, nil},
	{7, (*life).rest, nil},
	{2, (*life).stopWorkers, nil},
	{1, (*life).outage, nil},
	{1, (*life).pauseBacklog, nil},
	{3, (*life).commitBookmark, nil},
	{3, (*life).runJobs, nil},
	{3, (*life).alterRetention, nil},
	{2, (*life).addPartition, nil},
	{3, (*life).recreateTopic, nil},
	{3, (*life).deleteBefore, nil},
	{3, (*life).resetGroup, nil},
	{5, func(l *life) { l.removeLetters(2, l.oneIn(4)) }, nil},
	{4, restart((*life).shutDown), mayRestart},
	{2, restart((*life).closeAbruptly), mayRestart},
	{3, restart((*life).crash), mayRestart},
	{5, (*life).restartPeer, func(p profile) bool { return p.brokers > 1 }},
}

func mayRestart(p profile) bool { return p.restarts }

func (l *life) chooseOperation() operation {
	var weighted []operation
	for _, op := range operations {
		if op.applies == nil || op.applies(l.profile) {
			weighted = append(weighted, slices.Repeat([]operation{op}, op.weight)...)
		}
	}
	return pick(l, weighted...)
}

// wait lets time pass, in silence or with a trickle of records, and checks the invariants meanwhile.
func (l *life) wait(d time.Duration) {
	const parts = 4
	l.say("wait for %v", d)
	trickle := l.oneIn(2)
	for range parts {
		if trickle {
			for _, name := range allTopics {
				l.send(l.newRecord(name, healthy))
			}
		}
		l.sleep((d / parts).Truncate(time.Millisecond))
		l.check()
	}
}

func (l *life) work() {
	l.startWorkers()
	l.wait(l.upTo(l.shift))
}

func (l *life) rest() {
	l.stopWorkers()
	l.wait(l.upTo(l.idle))
}

func (l *life) alterRetention() {
	t := l.topics[pick(l, "orders", "mails", "carts")]
	d := pick(l, time.Minute, 5*time.Minute, time.Hour, day, 7*day)
	l.say("set Retention of %s to %v", t.Name, d)
	// The model has the shorter one while the call runs.
	l.update(func() { t.setRetention(min(d, t.retention())) })
	l.must(l.client.AlterTopic(l.ctx, samsa.TopicConfig{Name: t.Name, Retention: d}))
	l.sleep(time.Second) // until all brokers have the change
	l.update(func() { t.setRetention(d) })
}

func (l *life) addPartition() {
	t := l.topics[pick(l, allTopics...)]
	l.say("add partition %d to %s", t.Partitions, t.Name)
	l.must(l.client.AddPartitions(l.ctx, t.Name, t.Partitions+1))
	l.update(func() { t.Partitions++ })
}

func (l *life) recreateTopic() {
	cfg := pick(l, topicConfigs...)
	l.say("delete and recreate %s", cfg.Name)
	l.must(l.client.DeleteTopic(l.ctx, cfg.Name))
	l.update(func() {
		old := l.topics[cfg.Name]
		old.deleted = time.Now()
		for _, r := range old.records {
			r.excuse(skipped)
		}
		l.topics[cfg.Name] = &topic{TopicConfig: cfg, recreated: time.Now()}
	})
	l.sleep(pick(l, 0, 11*time.Second))
	l.must(l.client.CreateTopic(l.ctx, cfg))
	if !cfg.Compact && l.oneIn(2) {
		l.send(l.newRecord(cfg.Name, invalid)) // its letter may have the offset of an older one
	}
}

func (l *life) deleteBefore() {
	t := l.topics[pick(l, allTopics...)]
	p := l.client.Topic(t.Name).Partition(samsa.PartitionID(l.rng.IntN(t.Partitions)))
	info, err := p.Info(l.ctx)
	l.must(err)
	before := max(info.HighWatermark-samsa.Offset(l.rng.IntN(8)), 0)
	l.say("delete %s/%d before %d", t.Name, p.ID(), before)
	l.update(func() {
		for _, r := range t.records {
			r.truncated = r.truncated || r.partition == p.ID() && 0 <= r.offset && r.offset < before
		}
	})
	_, err = p.DeleteBefore(l.ctx, before)
	l.must(err)
}

// resetGroup skips the backlog of the handlers, or has them repeat all records.
func (l *life) resetGroup() {
	l.stopWorkers()
	if l.oneIn(2) {
		l.removeLetters(2, false)
	}
	start, name := samsa.StartEarliest, "earliest"
	if l.oneIn(2) {
		start, name = samsa.StartLatest, "latest"
	}
	topics := pick(l, nil, []string{pick(l, handledTopics...)})
	group := l.client.Group(handlerGroup)
	if committed, _ := group.Positions(l.ctx, start); len(committed) == 0 {
		topics = handledTopics // a group without commits needs the names
	}
	l.say("reset the handlers to %s in topics %v", name, topics)
	l.eventually(func() error { return group.Reset(l.ctx, start, topics...) }) // crashed members must time out
	info, err := group.Info(l.ctx)
	l.must(err)
	l.update(func() {
		for _, p := range info.Partitions {
			if t := l.topics[p.Topic]; t != nil && (topics == nil || slices.Contains(topics, p.Topic)) {
				l.applyReset(t, p, start)
			}
		}
	})
}

func (m *model) applyReset(t *topic, p samsa.GroupPartition, start samsa.Start) {
	now := time.Now()
	for _, r := range t.records {
		switch {
		case r.partition != p.Partition || r.offset < 0 || r.sentBack:
		case start == samsa.StartLatest, r.offset < p.Committed && r.mayBeGone(now):
			r.excuse(skipped)
		default:
			r.fate = open
			r.schedule(now)
		}
	}
}

// removeLetters sends back or drops the dead letters of one in n records. Most of the records succeed
// afterwards.
func (l *life) removeLetters(n int, drop bool) {
	letters := l.check().letters
	for _, r := range slices.SortedFunc(maps.Keys(letters), func(a, b *record) int { return a.id - b.id }) {
		if (r.id+len(l.records))%n != 0 { // not by l.rng, because the letters depend on scheduling
			continue
		}
		remove, verb := handle.SendBack, "send back"
		if drop {
			remove, verb = handle.Drop, "drop"
		}
		l.update(func() {
			l.note("%s %v", verb, r)
			r.hasLetter = false
			if r.id%4 != 0 {
				r.behavior = healthy
			}
			if !drop {
				r.fate, r.sentBack = open, true
				r.schedule(time.Now())
			}
		})
		l.must(remove(l.ctx, l.client, handlerGroup, letters[r]...))
		l.update(func() { r.letterRemoved = time.Now() })
	}
}

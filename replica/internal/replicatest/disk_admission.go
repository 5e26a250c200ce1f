package replicatest

import (
	"math/rand/v2"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/diskadmission"
	"github.com/samsalog/samsa/replica/internal/local"
)

// ClaimSpace runs the broker's gate, and passes the verdict to the checker.
func (h replicaCallbacks) ClaimSpace(p *local.Producer, b log.Batch) (claimed int, _ error) {
	req := diskadmission.RequestOf(h.c.Topic.Name, p, b)
	claimed, err := h.c.p.diskGate.Claim(req, h)
	h.c.p.w.checker.checkAdmission(h, req, err)
	return claimed, err
}

func (h replicaCallbacks) ReleaseSpace(claimed int) { h.c.p.diskSpace.Release(claimed) }

// NeedsFullFollower, IsCompacted and UndeletedBytes implement [diskadmission.Host].
func (h replicaCallbacks) NeedsFullFollower() bool {
	p := h.c.p
	return p.hasFullBroker && diskadmission.FullFollower(p.metadata, h.c.ID, p.id) != partition.NoBroker
}

func (h replicaCallbacks) IsCompacted() bool {
	topic, _ := h.c.p.metadata.TopicByID(h.c.ID.Topic)
	return topic.Config.Compact
}

func (h replicaCallbacks) UndeletedBytes(matches func(topic string) bool) (total int64) {
	for _, c := range h.c.p.replicas {
		if c.Log != nil && matches(c.Topic.Name) {
			size, _ := c.Log.Size() // unlike SizeFrom, it reads nothing, so the checker may call it too
			total += size
		}
	}
	return total
}

// enableFullDisks gives the topics the roles that handlers and schedulers use, and often leaves a leader
// so little space that it reaches their limits. Call it before the run starts.
func (w *World) enableFullDisks() {
	w.fullDisks = true
	names := []string{
		"jobs", topics.JobCommandTopic("jobs"), topics.JobCommandTopic("mail"), topics.JobTableTopic("jobs"), topics.InboxTopic("sum"),
		topics.WaitTopic("mail", "jobs"), topics.DeadLetterTopic("mail"), topics.RequeueTopic("mail"), topics.CronTopic("mail"),
	}
	rand.New(rand.NewPCG(w.opt.Seed, 0)).Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for i := range w.config.topics {
		if t := &w.config.topics[i]; t.Name != control.OffsetsTopic {
			t.Name = names[i]
		}
	}
	w.faults.kinds = append(slices.Clip(w.faults.kinds), nearlyFull)
	w.faults.weights = append(w.faults.weights, nearlyFull.weight)
}

// nearlyFull leaves a leader or all brokers between three quarters of the reserve and a little more than new work needs.
var nearlyFull = faultKind{"nearly full", 40, func(w *World, f Fault, b *simBroker) {
	const least, most = reservedDiskBytes * 3 / 4, reservedDiskBytes + handlerSpaceBytes*5/4
	affected := w.brokers
	if f.newRand().IntN(2) == 0 {
		affected = []*simBroker{w.pickLeaderOrDefault(f, b)}
	}
	for _, b := range affected {
		b.disk.Limit(b.disk.Used() + most - int64(f.magnitude*f.magnitude*(most-least)))
		if b.p != nil {
			_ = b.p.diskSpace.Claim(0, most) // it fails, after the query with which a broker notices that it is filling its disk
		}
		w.schedule(f.For, nil, noPrecondition, "room", func() { b.disk.Limit(-1) })
	}
}}

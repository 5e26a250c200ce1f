package replicatest

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/local"
)

// wishes are what operators ask for, drawn as faults are, and told with them.
var wishes = []kind{
	{"reassign", 4, func(w *World, f Fault, _ *broker) { w.reassign(f) }},
	{"cancel", 2, func(w *World, f Fault, _ *broker) {
		if id, st := w.drawn(f, func(st *partition.State) bool { return st.Target != nil }); st != nil {
			w.wish(reassigning(id))
		}
	}},
	{"transfer", 4, func(w *World, f Fault, _ *broker) {
		if id, st := w.drawn(f, nil); st != nil {
			to := st.Replicas[f.dice().IntN(len(st.Replicas))]
			w.wish(func(seen log.Offset) any { return partition.TransferRequest{Seen: seen, ID: id, To: to} })
		}
	}},
	{"grow", 1, func(w *World, f Fault, _ *broker) {
		if topic, ok := w.topic(f); ok && topic.Config.Partitions < mostPartitions {
			w.wish(func(seen log.Offset) any {
				return partition.AddPartitionsRequest{Seen: seen, Topic: topic.ID, Total: topic.Config.Partitions + 1}
			})
		}
	}},
	{"delete", 1, func(w *World, f Fault, _ *broker) {
		if topic, ok := w.topic(f); ok {
			w.recreate(topic, f)
		}
	}},
	{"alter", 4, func(w *World, f Fault, _ *broker) {
		if topic, ok := w.topic(f); ok {
			w.alter(topic, 1+f.dice().IntN(topic.Config.Replicas))
		}
	}},
	{"delete before", 2, func(w *World, f Fault, _ *broker) {
		if id, st := w.drawn(f, nil); st != nil && st.Leader != partition.NoBroker {
			w.deleteBefore(id, st.Leader, f.size)
		}
	}},
	{"elect", 5, func(w *World, f Fault, _ *broker) { w.watchful(f, looks) }},
}

// mostPartitions is where a topic grows no further.
const mostPartitions = 3

// dice are a fault's own.
func (f Fault) dice() *rand.Rand { return rand.New(rand.NewPCG(uint64(f.seed), 1)) }

// drawn is a partition that a fault draws: one of which it is so, if there is any.
func (w *World) drawn(f Fault, so func(*partition.State) bool) (partition.ID, *partition.State) {
	n := len(w.watch.ids)
	if n == 0 {
		return partition.ID{}, nil
	}
	at := int(f.size * float64(n))
	for i := range w.watch.ids {
		id := w.watch.ids[(at+i)%n]
		if st, ok := w.watch.table.Partition(id); ok && so != nil && so(st) {
			return id, st
		}
	}
	st, _ := w.watch.table.Partition(w.watch.ids[at])
	return w.watch.ids[at], st
}

// topic is the topic of a drawn partition, but for the product's own.
func (w *World) topic(f Fault) (partition.Topic, bool) {
	id, _ := w.drawn(f, nil)
	topic, ok := w.watch.table.TopicByID(id.Topic)
	return topic, ok && topic.Config.Name != control.OffsetsTopic
}

// reassign moves a partition to as many replicas as it has, mostly.
func (w *World) reassign(f Fault) {
	id, st := w.drawn(f, nil)
	if st == nil {
		return
	}
	dice := f.dice()
	count := len(st.Replicas)
	if st.Origin != nil {
		count = len(st.Origin)
	}
	count = min(max(count+pick(dice, 1, 6, 1)-1, 1), len(w.brokers))
	var target []partition.BrokerID
	for _, i := range dice.Perm(len(w.brokers))[:count] {
		target = append(target, partition.BrokerID(i+1))
	}
	w.wish(reassigning(id, target...))
	if dice.IntN(4) == 0 { // and thinks better of it
		w.at(f.For/4, nil, always, "regret", func() {
			w.wish(reassigning(id))
		})
	}
}

// reassigning asks for other replicas of a partition, or for none: then it stays as it is.
func reassigning(id partition.ID, to ...partition.BrokerID) wish {
	return func(seen log.Offset) any { return partition.ReassignRequest{Seen: seen, ID: id, Replicas: to} }
}

// recreate deletes a topic, and mostly makes another of its name at once.
func (w *World) recreate(topic partition.Topic, f Fault) {
	again := f.size < 0.7
	w.ask(func(seen log.Offset) any { return partition.DeleteTopicRequest{Seen: seen, Topic: topic.ID} }, tries, func(done bool) {
		if done && again && !w.calm {
			// Each sending has an id of its own, as a broker draws it.
			w.wish(func(log.Offset) any { return control.CreateTopic{Config: topic.Config, Topic: uuid(w.rng)} })
		}
	})
}

// alter gives a topic another MinISR; 1 only if no disk has broken that may soon be the
// only one that counts.
func (w *World) alter(topic partition.Topic, least int) {
	if least < 2 {
		for n := range topic.Partitions {
			if !w.sound(partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}) {
				return
			}
		}
		w.watch.lowered[topic.ID] = true
	}
	change := partition.TopicConfig{MinISR: least}
	w.wish(func(seen log.Offset) any {
		return partition.AlterTopicRequest{Seen: seen, Topic: topic.ID, Config: change}
	})
}

// sound reports whether nothing has happened to the disks of a partition's replicas that
// is not mended.
func (w *World) sound(id partition.ID) bool {
	st, ok := w.watch.table.Partition(id)
	if !ok {
		return true
	}
	for _, r := range st.Replicas {
		b := w.broker(r)
		m := b.mirrors[id]
		at, _ := w.watch.table.Broker(r)
		if m == nil || m.lost || m.harmed() || b.rotten || b.p == nil || at.Epoch != b.p.life.Epoch() {
			return false
		}
	}
	return true
}

// looks is how often an operator looks whether a partition has no leader.
const looks = 8

// watchful has an operator stand by for as long as a fault lasts. The operator gives records up
// as soon as a partition has no leader.
func (w *World) watchful(f Fault, left int) {
	id, st := w.drawn(f, func(st *partition.State) bool { return st.Leader == partition.NoBroker })
	switch {
	case w.calm || st == nil || left == 0:
	case st.Leader == partition.NoBroker:
		w.elect(id, st, f.size)
	default:
		w.at(f.For/looks, nil, always, "look", func() { w.watchful(f, left-1) })
	}
}

// elect has a replica elected that may have lost what was acknowledged. No operator asks for it while a
// disk has harmed one of the copies: that copy may then be the only one that counts.
func (w *World) elect(id partition.ID, st *partition.State, draw float64) {
	if slices.ContainsFunc(st.Replicas, func(r partition.BrokerID) bool {
		m := w.broker(r).mirrors[id]
		return w.broker(r).rotten || m != nil && m.harmed()
	}) {
		return
	}
	to := partition.NoBroker // the most complete of those that are there
	if draw < 0.3 {
		to = st.Replicas[int(draw*100)%len(st.Replicas)]
	}
	w.wish(electing(id, to))
}

// electing asks for the election of a replica that may be incomplete, or of the best one.
func electing(id partition.ID, to partition.BrokerID) wish {
	return func(seen log.Offset) any { return partition.ElectRequest{Seen: seen, ID: id, To: to} }
}

// deleteBefore has a leader remove a share of what is committed.
func (w *World) deleteBefore(id partition.ID, leader partition.BrokerID, share float64) {
	p := w.watch.parts[id]
	before := p.start + log.Offset(share*float64(p.hw-p.start))
	w.call(nil, leader, "wish", disk, callTime, func(q *process, answer func(any)) {
		q.leading(id, log.NoEpoch, func(c *copyOf, r *local.Role, code partition.Code) {
			if code != partition.OK || r.Begin > c.HighWatermark() || before > c.HighWatermark() {
				answer(code)
				return
			}
			_ = c.Trim(before)
			c.settle()
			c.removedByAll(c.Log.FirstLive(), deletePatience, answer)
		})
	}, func(any, error) {})
}

// deletePatience is how often a leader looks whether all replicas that may lead have removed
// the records that an operator wants deleted.
const deletePatience = 30

// removedByAll answers when no replica that may lead has records below start, or when the
// leader has looked often enough.
func (c *copyOf) removedByAll(start log.Offset, left int, answer func(any)) {
	code := partition.NotLeader
	if c.Leader != nil && !c.p.dead {
		code = c.Leader.RemovedCode(start)
	}
	if code == partition.NotAvailable && left > 0 {
		c.p.w.at(10*time.Millisecond, c.p.b, disk, "removed", func() { c.removedByAll(start, left-1, answer) })
		return
	}
	if code == partition.OK {
		c.p.w.watch.deletes(c, start)
	}
	answer(code)
}

// tries is how often an operator asks the same before giving up.
const tries = 6

// A wish is what an operator asks of the controller. It makes the request for an operator that has
// seen the metadata up to an offset.
type wish func(seen log.Offset) any

// wish has an operator ask the controller for something. It may come to nothing.
func (w *World) wish(of wish) { w.ask(of, tries, func(bool) {}) }

// ask asks the controller until it has answered; done is told whether it is so. An answer
// may be lost, so that it is asked for what it has done already.
func (w *World) ask(of wish, left int, done func(bool)) {
	again := func() {
		w.at(span(w.rng, 20*time.Millisecond, 200*time.Millisecond), nil, always, "ask", func() { w.ask(of, left-1, done) })
	}
	to := w.controller()
	switch {
	case left == 0:
		done(false)
		return
	case to == nil:
		again()
		return
	}
	req := of(to.p.table.Offset())
	w.call(nil, to.id, "wish", awake, 5*callTime, func(q *process, answer func(any)) {
		if e, ok := req.(partition.ElectRequest); ok {
			answer = w.watch.asks(e.ID, answer)
		}
		q.ask(req, answer)
	}, func(v any, err error) {
		var code partition.Code
		switch v := v.(type) {
		case partition.ChangeResponse:
			code = v.Code
		case partition.CreateTopicResponse:
			code = v.Code
		default:
			code = partition.NotController
		}
		switch {
		case err != nil, code == partition.NotController, code == partition.NotAttempted:
			again()
		default:
			w.watch.counts.Wishes += b2i(code == partition.OK)
			w.tell("%T is answered: %v", req, v)
			done(code == partition.OK)
		}
	})
}

// controller is a broker that takes itself for the controller, or nil.
func (w *World) controller() *broker {
	from := w.rng.IntN(len(w.brokers))
	for _, b := range slices.Concat(w.brokers[from:], w.brokers[:from]) {
		if b.controls() {
			return b
		}
	}
	return nil
}

// controls reports whether a broker takes itself for the controller.
func (b *broker) controls() bool { return b.p != nil && b.p.control.Leading() }

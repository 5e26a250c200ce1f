package model

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
)

// race runs prepare, waits until a writer is about to make the given call, and runs act before that call
// proceeds. Meanwhile the writer learns no metadata. The other writers wait until it has had the time to
// make its point.
func (w *world) race(prepare func(), at call, act func()) {
	var armed atomic.Bool
	var victim atomic.Pointer[process]
	caught, acted, metadataReleased, over := newGate(), newGate(), newGate(), newGate()
	defer over.open()
	defer metadataReleased.open()
	defer acted.open()
	w.withHook(func(p *process, c call) error {
		if c == at && armed.Load() && victim.CompareAndSwap(nil, p) {
			caught.open()
		}
		switch v := victim.Load(); {
		case v == p && c == at:
			<-acted.opened
		case v == p && c.op == opMetadata:
			<-metadataReleased.opened
		case v != p && (v != nil || p.embedded):
			<-over.opened
		}
		return nil
	}, func() {
		time.Sleep(4 * w.cfg.Interval) // a dialed writer takes over
		prepare()
		armed.Store(true)
		select {
		case <-caught.opened:
		case <-time.After(6 * w.cfg.Interval):
			w.logf("no writer has made the call %v", at)
		}
		time.Sleep(10 * time.Millisecond) // its concurrent calls finish
		act()
		acted.open()
		time.Sleep(100 * time.Millisecond)
		metadataReleased.open()
		time.Sleep(400 * time.Millisecond)
	})
}

// transferDuringCut moves a commit and the log that it depends on between the reads of the two.
func (w *world) transferDuringCut() {
	w.race(func() {}, call{op: opCommits}, w.transfer)
	w.race(func() {}, pick(w.rng, call{opEnd, transfersTopic}, call{opEnd, ledgerTopic}), w.transfer)
}

// failJobDuringCut moves a job from its wait topic to the dead letters between the reads of their ends.
func (w *world) failJobDuringCut() {
	w.race(func() {
		w.submit(poisonJob, 2500*time.Millisecond)
		time.Sleep(time.Second)
	}, call{opEnd, topics.WaitTopic(jobGroup, jobsTopic)}, func() { time.Sleep(3 * time.Second) })
}

// sendBackDuringCut moves a job from the dead letters to the requeued ones between the reads of their ends.
func (w *world) sendBackDuringCut() {
	var letters []handle.Letter
	w.race(func() { letters = w.makeLetter() }, call{opEnd, deadTopic}, func() { w.sendBackInTwoSteps(w.client, letters) })
}

// deposeLeaderDuringCut is like sendBackDuringCut, but the writer then asks a deposed leader for the end
// of the requeued jobs.
func (w *world) deposeLeaderDuringCut() {
	letters := w.makeLetter()
	if len(w.voters) < 3 || len(letters) == 0 {
		return
	}
	leader := w.leaderOf(requeueTopic)
	if w.leaderOf(deadTopic) == leader {
		info, err := w.client.Topic(deadTopic).Partition(0).Info(w.ctx)
		w.must(err)
		w.must(w.client.TransferLeader(w.ctx, deadTopic, 0, info.Replicas[(slices.Index(info.Replicas, leader)+1)%len(info.Replicas)]))
	}
	w.race(func() {}, call{opEnd, deadTopic}, func() {
		w.isolate(leader)
		// The client of the steps might get its metadata from the isolated broker, and be late.
		other := w.broker(leader%3 + 1).Client()
		await(time.Minute, func() bool { return viewedLeader(other, requeueTopic) != leader })
		w.sendBackInTwoSteps(other, letters)
	})
	w.network.Heal()
	w.awaitISR()
}

// trimRequeuedDuringCopy lets the handler finish a requeued job behind the cut, and delete it before it is copied.
func (w *world) trimRequeuedDuringCopy() {
	w.race(func() { w.sendBack(w.client, w.makeLetter()) }, call{pick(w.rng, opEnd, opFetch), requeueTopic}, func() {
		await(9*time.Second, func() bool {
			start, end, err := w.client.Topic(requeueTopic).Partition(0).Bounds(w.ctx)
			w.must(err)
			return start == end.Offset
		})
	})
}

// compactDuringCopy removes a record before it is copied, in favor of one behind the cut.
func (w *world) compactDuringCopy() {
	key := fmt.Sprint("rare-", w.serial)
	w.race(func() {
		w.send(tableTopic, 0, entry{key: key, value: w.secret()}, entry{key: "key-0", value: w.secret()})
	}, call{opFetch, tableTopic}, func() {
		w.send(tableTopic, 0, entry{key: key, value: w.secret()})
		w.compact(0)
	})
}

// deleteDuringCopy moves the log start into, to or past the records that a writer is about to copy.
func (w *world) deleteDuringCopy() {
	w.race(func() { w.sendSecrets(eventsTopic, 0, 3) }, call{opFetch, eventsTopic}, func() {
		w.sendSecrets(eventsTopic, 0, 2)
		w.deleteBefore(eventsTopic, 0, w.log(eventsTopic, 0).end-pick[samsa.Offset](w.rng, 0, 1, 2, 3))
	})
}

func viewedLeader(client *samsa.Client, topic string) samsa.BrokerID {
	t, _ := unexported.Router(client).View.Topic(topic)
	return t.Partitions[0].Leader
}

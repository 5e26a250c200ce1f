package model

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
)

// These topics are written only by the steps.
const (
	transfersTopic = "transfers"
	ledgerTopic    = "ledger" // has a debit in partition 0 and a credit in partition 1 for each booked transfer
	tableTopic     = "table"
	eventsTopic    = "events"  // is truncated, extended, recreated, and loses records in unclean elections
	metricsTopic   = "metrics" // has a short retention
	jobsTopic      = "jobs"

	bankGroup        = "bank"
	maxBatchRecords  = 3
	metricsRetention = 5 * time.Second
)

var modelTopics = []string{transfersTopic, ledgerTopic, tableTopic, eventsTopic, metricsTopic, jobsTopic}

// tombstoneRetention is longer with old leaders, for which rule B5 assumes that it exceeds a request's timeout by far.
func (w *world) tombstoneRetention() time.Duration {
	if w.oldLeader {
		return 24 * time.Second
	}
	return time.Second
}

func (w *world) createTopic(name string) {
	cfg := samsa.TopicConfig{Name: name, Partitions: 1}
	switch name {
	case ledgerTopic:
		cfg.Partitions = 2
	case tableTopic:
		cfg.Compact, cfg.TombstoneRetention, cfg.MaxCompactionLag, cfg.SegmentBytes = true, w.tombstoneRetention(), 5*time.Second, 1<<10
	case eventsTopic:
		cfg.Replicas, cfg.MinISR = min(2, len(w.voters)), 1
	case metricsTopic:
		cfg.Retention = metricsRetention
	}
	w.change(func(next *state) {
		w.must(w.client.CreateTopic(w.ctx, cfg))
		_, end, err := w.client.Topic(name).Partition(0).Bounds(w.ctx)
		w.must(err)
		next.topics[name] = topicState{end.TopicID, make([]logState, cfg.Partitions)}
	})
}

func (w *world) recreateEvents() {
	w.change(func(next *state) {
		w.must(w.client.DeleteTopic(w.ctx, eventsTopic))
		delete(next.topics, eventsTopic)
	})
	time.Sleep(pick(w.rng, 0, 2*w.cfg.Interval))
	w.createTopic(eventsTopic)
	w.must(w.producer.Close()) // its next record would be for the deleted topic
	w.producer = w.newProducer(w.client)
}

func (w *world) changeTopics() {
	w.recreateEvents()
	w.traffic(2 * w.cfg.Interval)
	w.change(func(next *state) {
		t := next.topics[eventsTopic]
		t.logs = append(t.logs, logState{})
		next.topics[eventsTopic] = t
		w.must(w.client.AddPartitions(w.ctx, eventsTopic, len(t.logs)))
	})
	w.send(eventsTopic, 1, entry{value: w.secret()})
}

func (w *world) log(topic string, p int) logState { return w.history.current().topics[topic].log(p) }

// secret returns a new value that no other record repeats.
func (w *world) secret() string {
	w.serial++
	return fmt.Sprintf("secret-%d;", w.serial)
}

// send appends one batch to a log.
func (w *world) send(topic string, p int, entries ...entry) {
	w.sendWithHeaders(topic, p, nil, entries...)
}

func (w *world) sendWithHeaders(topic string, p int, headers []samsa.Header, entries ...entry) {
	recs := make([]samsa.Record, len(entries))
	for i, e := range entries {
		recs[i] = samsa.Record{Topic: topic, Partition: samsa.PartitionID(p), Headers: headers}
		if e.key != "" {
			recs[i].Key = []byte(e.key)
		}
		if e.value != "" {
			recs[i].Value = []byte(e.value)
		}
	}
	w.change(func(next *state) {
		stored, err := w.producer.SendTogether(w.ctx, recs)
		w.must(err)
		l := &next.topics[topic].logs[p]
		if stored[0].Offset != l.end {
			w.must(fmt.Errorf("a record of %s/%d has the offset %d, and not %d", topic, p, stored[0].Offset, l.end))
		}
		l.entries = slices.Clip(l.entries)
		for _, e := range entries {
			e.offset, l.end = l.end, l.end+1
			l.entries = append(l.entries, e)
		}
	})
}

func (w *world) sendSecrets(topic string, p, n int) {
	entries := make([]entry, n)
	for i := range entries {
		entries[i].value = w.secret()
	}
	w.send(topic, p, entries...)
}

func (w *world) deleteBefore(topic string, p int, offset samsa.Offset) {
	w.change(func(next *state) {
		_, err := w.client.Topic(topic).Partition(samsa.PartitionID(p)).DeleteBefore(w.ctx, offset)
		w.must(err)
		l := &next.topics[topic].logs[p]
		l.start = max(l.start, offset)
	})
}

// transfer sends a transfer, lets the bank's group process all that follow its commit, and commits.
func (w *world) transfer() {
	w.sendTransfer()
	l := w.log(transfersTopic, 0)
	for p := range 2 {
		w.send(ledgerTopic, p, slices.Clone(entriesFrom(l.entries, w.history.current().commit))...)
	}
	w.change(func(next *state) {
		next.commit = l.end
		w.must(w.client.Group(bankGroup).Commit(w.ctx, samsa.Position{Topic: transfersTopic, Offset: l.end, Epoch: -1}))
	})
}

func (w *world) sendTransfer() {
	w.serial++
	w.send(transfersTopic, 0, entry{value: fmt.Sprint("transfer-", w.serial)})
}

// compact runs the cleaner on each replica of the table, as if the time after had passed. It reports whether
// all of them have responded.
func (w *world) compact(after time.Duration) bool {
	ctx, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	t, _ := unexported.Router(w.client).View.Topic(tableTopic)
	for _, id := range t.Partitions[0].ISR {
		if b := w.broker(id); b != nil {
			r := unexported.Router(b.Client())
			// A follower learns the high watermark a little later.
			for r.CompactLocally(ctx, partition.ID{Topic: t.ID}, w.log(tableTopic, 0).end, after) != nil {
				if time.Sleep(50 * time.Millisecond); ctx.Err() != nil {
					return false
				}
			}
		}
	}
	return true
}

// traffic makes random changes for some time.
func (w *world) traffic(d time.Duration) {
	for deadline := time.Now().Add(d); time.Now().Before(deadline); time.Sleep(upTo(w.noise, w.cfg.Interval/2)) {
		w.stressIndex()
		rng := w.noise
		p := rng.IntN(len(w.history.current().topics[eventsTopic].logs))
		key := fmt.Sprint("key-", rng.IntN(8))
		switch rng.IntN(16) {
		case 0, 1:
			w.transfer()
		case 2:
			w.sendTransfer()
		case 3, 4, 5:
			w.send(tableTopic, 0, entry{key: key, value: w.secret()})
		case 6:
			w.send(tableTopic, 0, entry{key: key, value: w.secret()}, entry{key: fmt.Sprint("key-", rng.IntN(8))})
		case 7:
			w.send(tableTopic, 0, entry{key: key})
		case 8:
			w.compact(0)
		case 9, 10, 11:
			w.sendSecrets(eventsTopic, p, 1+rng.IntN(maxBatchRecords))
		case 12:
			if l := w.log(eventsTopic, p); len(l.entries) > 0 {
				w.deleteBefore(eventsTopic, p, pick(rng, l.entries...).offset+1)
			}
		case 13:
			w.sendSecrets(metricsTopic, 0, 1)
		case 14:
			w.submit(pick(rng, jobKinds...), pick(rng, 0, 0, 3*time.Second))
		case 15:
			w.submit(plainJob, pick(rng, 0, 5*time.Second))
		}
	}
}

// steadyTraffic adds enough small extents to one log for a merge.
func (w *world) steadyTraffic() {
	for range 34 {
		w.sendTransfer()
		w.traffic(w.cfg.Interval / 2)
		time.Sleep(w.cfg.Interval / 4)
	}
}

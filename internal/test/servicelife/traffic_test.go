package servicelife

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
)

// newRecord adds a record to the model. A record that is not healthy gets a unique key, so that its
// retries do not block other records.
func (sim *simulation) newRecord(name string, b handlerBehavior) *record {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	t, now := sim.topics[name], time.Now()
	r := &record{
		id: len(sim.records), topic: t, key: fmt.Sprint("user-", sim.rng.IntN(6)), handlerBehavior: healthy,
		outcome: sendUnknown, offset: -1, arrivalMin: now.Truncate(time.Millisecond), arrivalMax: now, delivery: pending,
	}
	if t.Compact {
		r.tombstone = sim.oneIn(3)
	} else if b != healthy {
		r.handlerBehavior, r.key = b, fmt.Sprint("single-", r.id)
	}
	r.scheduleDelivery(now)
	sim.records, t.records = append(sim.records, r), append(t.records, r)
	return r
}

// markAcknowledged records the result of a successful send, and verifies that the record went to
// its key's partition.
func (m *model) markAcknowledged(r *record, at samsa.Record) {
	r.markStored(at)
	if want, _ := samsa.Murmur2.Partition([]byte(r.key), r.topic.Partitions); at.Partition != want {
		m.recordViolation("routing", "%v belongs in partition %d of %d", r, want, r.topic.Partitions)
	}
}

// send sends records and waits for the results. Some sends are backfills with old timestamps, which
// must not make the records expire earlier.
func (sim *simulation) send(records ...*record) {
	var timestamp time.Time
	if sim.oneIn(5) {
		timestamp = time.Now().Add(-sim.randomDuration(pick(sim, time.Hour, 400*day)))
	}
	sim.sendAt(timestamp, records...)
}

// sendAt is like send with a given timestamp. Zero means now.
//
// For a single broker whose clock is behind, every timestamp is beyond MaxTimestampAhead. It accepts only those
// that are within an hour of the time that it would show without the error, which it knows to a minute.
func (sim *simulation) sendAt(timestamp time.Time, records ...*record) {
	backfillWhileBehind := !timestamp.IsZero() && sim.clockBehind && sim.brokers == 1
	mayReject := backfillWhileBehind && time.Since(timestamp) > time.Hour-time.Minute
	mustReject := backfillWhileBehind && time.Since(timestamp) > time.Hour+time.Minute
	messages := make([]samsa.Record, len(records))
	for i, r := range records {
		messages[i] = r.toSamsaRecord()
		messages[i].Time = timestamp
	}
	results, err := sim.producer.SendAll(sim.ctx, messages)
	errs := make([]error, len(records))
	if batch, ok := errors.AsType[*samsa.BatchError](err); ok {
		errs, err = batch.Errs, nil
	}
	sim.must(err)
	sim.withLock(func() {
		for i, r := range records {
			if mayReject && errors.Is(errs[i], samsa.ErrInvalidTimestamp) {
				r.outcome = sendRejected
				sim.logEventLocked("  the backfill of %v is rejected", r)
				continue
			} else if mustReject {
				sim.recordViolation("integrity", "the backfill of %v is years ahead of the broker's clock, but its result is %v", r, errs[i])
			}
			if errs[i] != nil {
				// A producer that was writing to a topic learns of the topic's deletion through an
				// error.
				if r.outcome = sendRejected; !errors.Is(errs[i], samsa.ErrUnknownTopic) || time.Since(r.topic.recreatedAt) > 10*time.Second {
					sim.recordViolation("availability", "send %v: %v", r, errs[i])
				}
				continue
			}
			sim.markAcknowledged(r, results[i])
			sim.logEventLocked("  sent %d to %s/%d@%d: %s, %s, tombstone %t, backfill %t",
				r.id, r.topic.Name, r.partition, r.offset, r.key, r.handlerBehavior, r.tombstone, !timestamp.IsZero())
		}
	})
}

func (sim *simulation) randomBehavior() handlerBehavior {
	if sim.oneIn(3) {
		return pick(sim, slow, flaky, panicking, postponed, broken, invalid, invalid)
	}
	return healthy
}

func (sim *simulation) sendTraffic() {
	name := pick(sim, allTopics...)
	records := make([]*record, 1+sim.rng.IntN(8))
	for i := range records {
		records[i] = sim.newRecord(name, sim.randomBehavior())
	}
	sim.send(records...)
	sim.sleep(pick(sim, 0, sim.randomDuration(5*time.Second)))
}

// sendAsync starts asynchronous sends without waiting for them. Their callbacks update the model.
func (sim *simulation) sendAsync() {
	for range sim.rng.IntN(6) {
		r := sim.newRecord(pick(sim, handledTopics...), sim.randomBehavior())
		sim.producer.SendAsync(sim.t.Context(), r.toSamsaRecord(), func(at samsa.Record, err error) {
			sim.withLock(func() {
				if err == nil {
					sim.markAcknowledged(r, at)
				} else if !errors.Is(err, samsa.ErrOutcomeUnknown) {
					r.outcome = sendRejected
				}
				sim.logEventLocked("  SendAsync of %v: %v", r, err)
			})
		})
	}
}

// sendWithoutCallback starts asynchronous sends with a single key and no callback. It uses the
// topic that never expires, because the model learns the offsets only from the next snapshot.
func (sim *simulation) sendWithoutCallback() []*record {
	producer, err := sim.client.NewProducer(samsa.ProducerConfig{Linger: pick(sim, 0, time.Second)})
	sim.must(err)
	records := make([]*record, sim.rng.IntN(5))
	for i := range records {
		r := sim.newRecord(permanentTopic, healthy)
		sim.withLock(func() { r.key, records[i] = "audit", r })
		sim.logEvent("  SendAsync of record %d without a callback", r.id)
		producer.SendAsync(sim.t.Context(), r.toSamsaRecord(), nil)
	}
	return records
}

// handlerOutage makes the handler fail every record of the topic "mails" for a while, and sends
// enough records that it pauses the partition. The other topics must not be affected.
func (sim *simulation) handlerOutage() {
	const length = 70 * time.Second
	sim.startWorkers()
	sim.logEvent("the mail server is down for %v", length)
	sim.withLock(func() {
		t := sim.topics["mails"]
		t.outageUntil = time.Now().Add(length)
		t.blockedUntil = t.outageUntil.Add(10 * time.Minute) // the longest backoff
	})
	records := make([]*record, 160)
	for i := range records {
		records[i] = sim.newRecord("mails", healthy)
	}
	sim.send(records...)
	sim.sleep(time.Second)
	sim.send(sim.newRecord("orders", healthy))
	sim.sleep(length)
}

// bookmarks is the name of a group without members and of its empty topic. The model treats the
// group's commits as the values of one key in a compacted topic: the newest must be retained, and
// the others must eventually be removed from disk.
const bookmarks = "bookmarks"

func (sim *simulation) commitBookmark() {
	r := sim.newRecord(bookmarks, healthy)
	sim.logEvent("commit record %d as the metadata of an offset", r.id)
	position := samsa.Position{Topic: bookmarks, Metadata: r.payloadMarker()}
	sim.must(sim.client.Group(bookmarks).Commit(sim.ctx, position))
	sim.withLock(func() {
		r.key, r.tombstone, r.delivery = bookmarks, false, handled
		r.markStored(samsa.Record{})
	})
}

// tempTopicPrefix starts the name of each temporary topic. Such a topic exists for only one
// operation, and its records are not in the model.
const tempTopicPrefix = "job-"

func (sim *simulation) createTempTopic(partitions int) string {
	sim.tempTopics++
	name := fmt.Sprint(tempTopicPrefix, sim.tempTopics)
	sim.must(sim.client.CreateTopic(sim.ctx, samsa.TopicConfig{Name: name, Partitions: partitions, Replicas: 1}))
	return name
}

// churnTempTopics creates, uses and deletes temporary topics, which must leak neither memory nor
// files.
func (sim *simulation) churnTempTopics() {
	count := 1
	if !sim.restarts {
		count = 20 // without restarts, a leak accumulates until it is measurable
	}
	sim.logEvent("create, use and delete %d topics", count)
	for range count {
		name := sim.createTempTopic(16)
		var messages []samsa.Record
		for key := range 32 {
			messages = append(messages, samsa.Record{Topic: name, Key: fmt.Append(nil, key), Value: []byte("task")})
		}
		_, err := sim.producer.SendAll(sim.ctx, messages)
		sim.must(err)
		sim.must(sim.client.DeleteTopic(sim.ctx, name))
	}
}

// pauseBacklog pauses partitions whose backlog exceeds a consumer's buffer. The remaining partition
// must keep delivering records, and the backlog must arrive after Resume.
func (sim *simulation) pauseBacklog() {
	const backlog, size = 14, 900 << 10
	name := sim.createTempTopic(backlog + 1)
	sim.logEvent("pause %d full partitions of %s", backlog, name)
	producer, err := sim.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	sim.must(err)
	defer producer.Close()
	consumer, err := sim.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{name}, AllPartitions: true})
	sim.must(err)
	defer consumer.Close()
	send := func(p samsa.PartitionID, size int) {
		_, err := producer.Send(sim.ctx, samsa.Record{Topic: name, Partition: p, Value: make([]byte, size)})
		sim.must(err)
	}
	poll := func() samsa.PartitionID {
		ctx, cancel := context.WithTimeout(sim.ctx, progressLimit)
		defer cancel()
		recs, err := consumer.Poll(ctx, 1)
		sim.require(err == nil, "progress", "a partition of %s that is not paused delivers nothing: %v", name, err)
		return recs[0].Partition
	}

	var paused []samsa.TopicPartition
	for p := range samsa.PartitionID(backlog) {
		send(p, size)
		paused = append(paused, samsa.TopicPartition{Topic: name, Partition: p})
	}
	received := map[samsa.PartitionID]bool{poll(): true}
	sim.sleep(time.Second) // the buffer fills
	sim.must(consumer.Pause(paused...))
	for range 2 {
		sim.sleep(time.Second)
		send(backlog, 1)
		sim.require(poll() == backlog, "integrity", "a paused partition of %s delivered a record", name)
	}
	sim.must(consumer.Resume(paused...))
	for len(received) < backlog {
		p := poll()
		sim.require(!received[p], "integrity", "%s/%d delivered its record twice", name, p)
		received[p] = true
	}
	sim.must(sim.client.DeleteTopic(sim.ctx, name))
}

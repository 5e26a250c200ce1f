package servicelife

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
)

// newRecord adds a record to the model. One that is not healthy gets its own key, so that it is no
// reason for another record to wait.
func (l *life) newRecord(name string, b behavior) *record {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, now := l.topics[name], time.Now()
	r := &record{
		id: len(l.records), topic: t, key: fmt.Sprint("user-", l.rng.IntN(6)), behavior: healthy,
		outcome: unknown, offset: -1, bornMin: now.Truncate(time.Millisecond), bornMax: now, fate: open,
	}
	if t.Compact {
		r.tombstone = l.oneIn(3)
	} else if b != healthy {
		r.behavior, r.key = b, fmt.Sprint("single-", r.id)
	}
	r.schedule(now)
	l.records, t.records = append(l.records, r), append(t.records, r)
	return r
}

// acknowledged notes the result of a successful send.
func (m *model) acknowledged(r *record, at samsa.Record) {
	r.stored(at)
	if want, _ := samsa.XXHash64.Partition([]byte(r.key), r.topic.Partitions); at.Partition != want {
		m.violate("routing", "%v belongs in partition %d of %d", r, want, r.topic.Partitions)
	}
}

// send sends records and waits for them. Sometimes they are a backfill with old timestamps, which
// must not shorten their lives.
func (l *life) send(records ...*record) {
	var timestamp time.Time
	if l.oneIn(5) {
		timestamp = time.Now().Add(-l.upTo(pick(l, time.Hour, 400*day)))
	}
	messages := make([]samsa.Record, len(records))
	for i, r := range records {
		messages[i] = r.message()
		messages[i].Time = timestamp
	}
	results, err := l.producer.SendAll(l.ctx, messages)
	errs := make([]error, len(records))
	if batch, ok := errors.AsType[*samsa.BatchError](err); ok {
		errs, err = batch.Errs, nil
	}
	l.must(err)
	l.update(func() {
		for i, r := range records {
			if errs[i] != nil {
				// A producer that was writing to a topic is notified of its deletion by an error.
				if r.outcome = refused; !errors.Is(errs[i], samsa.ErrUnknownTopic) || time.Since(r.topic.recreated) > 10*time.Second {
					l.violate("availability", "send %v: %v", r, errs[i])
				}
				continue
			}
			l.acknowledged(r, results[i])
			l.note("  sent %d to %s/%d@%d: %s, %s, tombstone %t, backfill %t",
				r.id, r.topic.Name, r.partition, r.offset, r.key, r.behavior, r.tombstone, !timestamp.IsZero())
		}
	})
}

func (l *life) anyBehavior() behavior {
	if l.oneIn(3) {
		return pick(l, slow, flaky, panicking, postponed, broken, invalid, invalid)
	}
	return healthy
}

func (l *life) traffic() {
	name := pick(l, allTopics...)
	records := make([]*record, 1+l.rng.IntN(8))
	for i := range records {
		records[i] = l.newRecord(name, l.anyBehavior())
	}
	l.send(records...)
	l.sleep(pick(l, 0, l.upTo(5*time.Second)))
}

// sendAsync leaves records in flight whose callbacks report the outcome.
func (l *life) sendAsync() {
	for range l.rng.IntN(6) {
		r := l.newRecord(pick(l, handledTopics...), l.anyBehavior())
		l.producer.SendAsync(l.t.Context(), r.message(), func(at samsa.Record, err error) {
			l.update(func() {
				if err == nil {
					l.acknowledged(r, at)
				} else if !errors.Is(err, samsa.ErrOutcomeUnknown) {
					r.outcome = refused
				}
				l.note("  SendAsync of %v: %v", r, err)
			})
		})
	}
}

// sendAndForget leaves records of one key in flight without a callback. They go to the topic that
// never expires, because the model learns their offsets only from the next snapshot.
func (l *life) sendAndForget() []*record {
	producer, err := l.client.NewProducer(samsa.ProducerConfig{Linger: pick(l, 0, time.Second)})
	l.must(err)
	records := make([]*record, l.rng.IntN(5))
	for i := range records {
		r := l.newRecord(ledger, healthy)
		l.update(func() { r.key, records[i] = "audit", r })
		l.say("  SendAsync of record %d without a callback", r.id)
		producer.SendAsync(l.t.Context(), r.message(), nil)
	}
	return records
}

// outage fails all mails for a while, with enough of them that the handlers pause the partition.
// The other topics must not notice.
func (l *life) outage() {
	const length = 70 * time.Second
	l.startWorkers()
	l.say("the mail server is down for %v", length)
	l.update(func() {
		t := l.topics["mails"]
		t.outageUntil = time.Now().Add(length)
		t.blockedUntil = t.outageUntil.Add(10 * time.Minute) // the longest backoff
	})
	records := make([]*record, 160)
	for i := range records {
		records[i] = l.newRecord("mails", healthy)
	}
	l.send(records...)
	l.sleep(time.Second)
	l.send(l.newRecord("orders", healthy))
	l.sleep(length)
}

// bookmarks names a group without members and its empty topic. The model treats the commits of the
// group as the values of one key in a compacted topic: the newest stays, and the others leave the disk.
const bookmarks = "bookmarks"

func (l *life) commitBookmark() {
	r := l.newRecord(bookmarks, healthy)
	l.say("commit record %d as the metadata of an offset", r.id)
	position := samsa.Position{TopicPartition: samsa.TopicPartition{Topic: bookmarks}, Metadata: r.marker()}
	l.must(l.client.Group(bookmarks).Commit(l.ctx, position))
	l.update(func() {
		r.key, r.tombstone, r.fate = bookmarks, false, handled
		r.stored(samsa.Record{})
	})
}

// Temporary topics last for one operation, and their records are not in the model.
const jobPrefix = "job-"

func (l *life) createJobTopic(partitions int) string {
	l.jobs++
	name := fmt.Sprint(jobPrefix, l.jobs)
	l.must(l.client.CreateTopic(l.ctx, samsa.TopicConfig{Name: name, Partitions: partitions, Replicas: 1}))
	return name
}

// runJobs uses temporary topics, which must leave neither memory nor files behind.
func (l *life) runJobs() {
	count := 1
	if !l.restarts {
		count = 20 // here a leak can add up
	}
	l.say("create, use and delete %d topics", count)
	for range count {
		name := l.createJobTopic(16)
		var messages []samsa.Record
		for key := range 32 {
			messages = append(messages, samsa.Record{Topic: name, Key: fmt.Append(nil, key), Value: []byte("task")})
		}
		_, err := l.producer.SendAll(l.ctx, messages)
		l.must(err)
		l.must(l.client.DeleteTopic(l.ctx, name))
	}
}

// pauseBacklog pauses partitions whose backlog exceeds a consumer's buffer. The remaining partition
// must flow, and the backlog must arrive after Resume.
func (l *life) pauseBacklog() {
	const backlog, size = 14, 900 << 10
	name := l.createJobTopic(backlog + 1)
	l.say("pause %d full partitions of %s", backlog, name)
	producer, err := l.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	l.must(err)
	defer producer.Close()
	consumer, err := l.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{name}, AllPartitions: true})
	l.must(err)
	defer consumer.Close()
	send := func(p samsa.PartitionID, size int) {
		_, err := producer.Send(l.ctx, samsa.Record{Topic: name, Partition: p, Value: make([]byte, size)})
		l.must(err)
	}
	poll := func() samsa.PartitionID {
		ctx, cancel := context.WithTimeout(l.ctx, progressLimit)
		defer cancel()
		recs, err := consumer.Poll(ctx, 1)
		l.require(err == nil, "progress", "a partition of %s that is not paused delivers nothing: %v", name, err)
		return recs[0].Partition
	}

	var paused []samsa.TopicPartition
	for p := range samsa.PartitionID(backlog) {
		send(p, size)
		paused = append(paused, samsa.TopicPartition{Topic: name, Partition: p})
	}
	received := map[samsa.PartitionID]bool{poll(): true}
	l.sleep(time.Second) // the buffer fills
	l.must(consumer.Pause(paused...))
	for range 2 {
		l.sleep(time.Second)
		send(backlog, 1)
		l.require(poll() == backlog, "integrity", "a paused partition of %s delivered a record", name)
	}
	l.must(consumer.Resume(paused...))
	for len(received) < backlog {
		p := poll()
		l.require(!received[p], "integrity", "%s/%d delivered its record twice", name, p)
		received[p] = true
	}
	l.must(l.client.DeleteTopic(l.ctx, name))
}

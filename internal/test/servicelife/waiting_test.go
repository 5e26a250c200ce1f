package servicelife

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
)

const (
	// longWait is the delay from which handlers move a record to its wait topic at once.
	longWait = 30 * time.Second
	// waitTopicCompactionLag is the MaxCompactionLag of a wait topic.
	waitTopicCompactionLag = day
)

// A waitState is the part of a record's model that concerns the handlers' wait topics.
type waitState struct {
	notBefore       time.Time // zero unless the record is scheduled
	waitingSince    time.Time // since when the record must survive the deletion of its original; zero if it need not
	ahead, behind   *record   // its neighbors in a flood of records with one key
	seenInWaitTopic bool
	releasedAt      time.Time // by when the handlers must have deleted its copy; zero if they may need it
}

// isWaiting reports whether the record must be delivered even if its topic no longer has it.
func (r *record) isWaiting() bool { return r.delivery == pending && !r.waitingSince.IsZero() }

// deadlineIfStored returns when the record is due if a wait topic has it, or else the zero time.
// Handlers may store more records than they must.
func (r *record) deadlineIfStored() time.Time {
	if !r.seenInWaitTopic {
		return time.Time{}
	}
	return r.deliveryDue
}

func (f diskFile) isInWaitTopic() bool { return strings.HasPrefix(f.dir, handlerGroup+".wait-") }

// decompressedValues returns the values in a segment, whose markers compression may have split.
func decompressedValues(segment []byte) (values []byte) {
	for batch, rest, err := log.SplitBatch(segment); err == nil; batch, rest, err = log.SplitBatch(rest) {
		for rec, err := range batch.Records() {
			if err != nil { // the batch is being written
				break
			}
			values = append(values, rec.Value...)
		}
	}
	return values
}

// isSteady reports whether the workers have settled, so that they must react to the topic at once.
// It must be called at the start of an operation.
func (sim *simulation) isSteady(t *topic) (steady bool) {
	sim.withLock(func() {
		steady = sim.deadlinePassed(&clusterSnapshot{startedAt: time.Now()}, sim.rebalancedAt, t.blockedUntil)
	})
	return steady
}

func (sim *simulation) isHandled(r *record) (done bool) {
	sim.withLock(func() { done = r.delivery == handled })
	return done
}

// scheduleRecords sends records that are due later. The topic must refuse those that it could delete
// before then.
func (sim *simulation) scheduleRecords() {
	t := sim.topics[pick(sim, handledTopics...)]
	steady, furthest := sim.isSteady(t), postponeDelay
	if sim.restarts {
		furthest = 9 * day
	}
	producer, err := sim.client.NewProducer(samsa.ProducerConfig{}) // the service's own may still report a recreated topic
	sim.must(err)
	defer producer.Close()
	schedule := func(delay time.Duration, b handlerBehavior) *record {
		r := sim.newRecord(t.Name, b)
		sim.withLock(func() { r.notBefore, r.deliveryDue = time.Now().Add(delay), time.Now().Add(delay) })
		at, err := producer.Send(sim.ctx, r.toSamsaRecord())
		sim.logEvent("schedule record %d in %s/%d@%d after %v: %s, %v", r.id, t.Name, at.Partition, at.Offset, delay, b, err)
		if t.expires() && delay > t.retention() {
			sim.require(errors.Is(err, samsa.ErrInvalidTimestamp), "schedule", "%v may expire before it is due, and its send returned %v", r, err)
			sim.withLock(func() { r.outcome = sendRejected })
		} else {
			sim.must(err)
			sim.withLock(func() { sim.markAcknowledged(r, at) })
		}
		return r
	}
	for range 1 + sim.rng.IntN(4) {
		schedule(sim.randomDuration(pick(sim, 5*time.Minute, time.Hour, furthest)), sim.randomBehavior())
	}
	delay := sim.randomDuration(10 * time.Second)
	if r := schedule(delay, healthy); steady {
		sim.sleep(delay + time.Second)
		sim.require(sim.isHandled(r), "schedule", "%v is more than a second late", r)
	}
}

// floodWithWaitingRecords sends more waiting records than a partition keeps in memory: postponed
// ones with keys of their own, and a queue behind one of them. They must not hold up other keys.
func (sim *simulation) floodWithWaitingRecords() {
	const postponedKeys, queued = 40, 320
	t := sim.topics["orders"]
	sim.startWorkers()
	if !sim.isSteady(t) {
		sim.sleep(progressLimit + time.Second)
	}
	sim.logEvent("flood %s with waiting records", t.Name)
	var flood []*record
	for range postponedKeys {
		flood = append(flood, sim.newRecord(t.Name, postponed))
	}
	head := flood[postponedKeys-1]
	for range queued {
		r, last := sim.newRecord(t.Name, healthy), flood[len(flood)-1]
		sim.withLock(func() { r.key, r.ahead, last.behind = head.key, last, r })
		flood = append(flood, r)
	}
	sim.send(flood...)
	urgent := sim.newRecord(t.Name, healthy)
	sim.withLock(func() { urgent.key = otherKeyOfPartition(head.key, t.Partitions) })
	sim.send(urgent)
	sim.sleep(2 * time.Second)
	sim.require(sim.isHandled(urgent) || urgent.outcome == sendRejected, "progress", "%v waits for the records of other keys", urgent)
	sim.withLock(func() {
		for r := head.behind; r != nil; r = r.behind {
			r.waitingSince = head.waitingSince
		}
	})
	sim.sleep(2 * longWait) // the end of the queue does not keep other records out, so it is stored later
}

// resetAfterWaitingRecordExpired deletes the original of a waiting record, and then resets the group,
// so that no commit refers to the record's only copy.
func (sim *simulation) resetAfterWaitingRecordExpired() {
	sim.startWorkers()
	r := sim.newRecord(permanentTopic, postponed)
	sim.send(r)
	sim.sleep(2 * time.Second)
	if r.outcome == sendAccepted {
		sim.truncate(r.topic, sim.client.Topic(permanentTopic).Partition(r.partition), r.offset+1)
		sim.checkInvariants()
		sim.resetGroup()
	}
}

// otherKeyOfPartition returns a key that belongs in the same partition as the given one.
func otherKeyOfPartition(of string, partitions int) string {
	want, _ := samsa.Murmur2.Partition([]byte(of), partitions)
	for i := 0; ; i++ {
		key := fmt.Sprint(of, "-", i)
		if p, _ := samsa.Murmur2.Partition([]byte(key), partitions); p == want {
			return key
		}
	}
}

// checkStart verifies that a handler may start a record now.
func (m *model) checkStart(r *record) {
	if time.Now().Before(r.notBefore) {
		m.recordViolation("schedule", "%v was started before %s", r, m.formatTime(r.notBefore))
	}
	if r.ahead != nil && r.ahead.isWaiting() {
		m.recordViolation("order", "%v has overtaken %v", r, r.ahead)
	}
}

// applyWait updates the model after the record's nth attempt, which is followed by the given delay.
func (r *record) applyWait(n int, delay time.Duration) {
	now := time.Now()
	switch r.releasedAt = (time.Time{}); {
	case r.requeued: // requeue topics have no wait topic
	case delay == 0, n == 1 && delay < longWait && r.notBefore.IsZero() && r.ahead == nil:
		r.waitingSince = time.Time{}
	case delay >= longWait && r.waitingSince.IsZero():
		r.waitingSince = now
	}
	for next := r.behind; next != nil && delay > 0; next = next.behind {
		next.scheduleDelivery(now.Add(delay))
	}
}

// applyResetToWaiting updates the model for a group reset, after which handlers replace the copy of a
// record with its original, if that exists.
func (r *record) applyResetToWaiting() {
	if r.releasedAt = (time.Time{}); r.missingSince.IsZero() {
		r.waitingSince = time.Time{}
	}
}

// applyCrashToWaiting updates the model for a crash, which may have interrupted the record's move to
// the wait topic, or reset the age of its tombstone.
func (r *record) applyCrashToWaiting(crash time.Time) {
	if crash.Sub(r.waitingSince) < time.Second {
		r.waitingSince = time.Time{}
	}
	if crash.Sub(r.releasedAt) <= crashWindow {
		r.releasedAt = time.Now()
	}
}

// applySnapshotToWaiting records what the handlers have had time to do with their wait topics.
func (m *model) applySnapshotToWaiting(s *clusterSnapshot) {
	for _, f := range s.files {
		for _, r := range f.records {
			r.seenInWaitTopic = r.seenInWaitTopic || f.isInWaitTopic()
		}
	}
	for _, r := range m.records {
		t := r.topic
		switch {
		case r.notBefore.IsZero() || r.outcome != sendAccepted:
		case !r.notBefore.After(s.endedAt): // only now does it count as lag
			r.scheduleDelivery(r.notBefore)
		case r.delivery == pending && r.waitingSince.IsZero() && s.readable[r] && m.deadlinePassed(s, r.arrivalMax, t.blockedUntil):
			r.waitingSince = s.startedAt.Add(-progressLimit)
		}
		// Handlers never open the wait topic's partitions that a recreated topic no longer has.
		isOpened := int(r.partition) < m.topics[t.Name].Partitions
		if r.delivery != pending && r.releasedAt.IsZero() && isOpened && m.deadlinePassed(s, r.deliveryDue, t.blockedUntil, m.rebalancedAt) {
			r.releasedAt = s.endedAt
		}
	}
}

// checkFinishedRecordsLeaveWaitTopics requires compaction to remove the copies of finished records.
func checkFinishedRecordsLeaveWaitTopics(m *model, s *clusterSnapshot) error {
	for _, f := range s.files {
		for _, r := range f.records {
			if f.isInWaitTopic() && s.cleanupDone && !r.releasedAt.IsZero() && s.startedAt.Sub(r.releasedAt) > waitTopicCompactionLag+cleanupLimit {
				return fmt.Errorf("%v was finished by %s, and is still in %s of broker %d", r, m.formatTime(r.releasedAt), f.path, f.broker)
			}
		}
	}
	return nil
}

package servicelife

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

const (
	// cleanupLimit is the uptime after which overdue deletions must have happened. Cleanup runs
	// every 10 s.
	cleanupLimit = 30 * time.Second
	// progressLimit is how long work may stay unfinished after it is due. It exceeds the 30 s
	// session timeout of a crashed group member.
	progressLimit = time.Minute
	// crashWindow is the period before a crash for which a broker may lose the arrival times of
	// records: one hour plus one checkpoint interval.
	crashWindow = time.Hour + 30*time.Second
)

// A model tracks the expected state of every record that the service has sent. It is guarded by
// mu, which the caller of its methods must hold; see withLock.
type model struct {
	hasSmallStateSegments bool // the states are those of smallStateTopics

	mu           sync.Mutex
	startedAt    time.Time
	topics       map[string]*topic // the current topic with each name
	records      []*record         // indexed by record ID
	upSince      time.Time         // time of the latest broker start or stop
	stoppedAt    time.Time         // when the brokers that are down were stopped
	stops        []brokerStop      // those whose grace period may be running
	workersSince time.Time         // when the workers started; zero while they are stopped
	rebalancedAt time.Time         // time of the latest change that may make the workers rebalance
	restores     int               // how often the cluster has been restored
	ledger       ledgerModel
	history      []string
	violation    string // the first violation; empty if there is none
}

// A topic models one topic from its creation to its deletion. Recreating a name yields a new topic.
type topic struct {
	samsa.TopicConfig // as requested, so zero fields mean the default
	records           []*record
	holes             []*record // the last offset of each range that a restore has skipped; see recordHoles
	recreatedAt       time.Time // zero for the first topic with its name
	deletedAt         time.Time
	outageUntil       time.Time // the topic's handler fails until this time
	blockedUntil      time.Time // until this time, healthy records may wait behind an outage's retries
	lastDeliveryDue   time.Time // the latest due time of any of the topic's records
}

// A sendOutcome is the result of sending a record.
type sendOutcome string

const (
	sendUnknown  sendOutcome = "unknown"
	sendAccepted sendOutcome = "accepted"
	sendRejected sendOutcome = "refused"
)

// A deliveryState is a record's progress on the consumer side.
type deliveryState string

const (
	pending      deliveryState = "open"
	handled      deliveryState = "handled"
	deadLettered deliveryState = "a dead letter"
	reportedLost deliveryState = "reported as lost"
	skipped      deliveryState = "skipped by the operator"
)

type record struct {
	id              int
	topic           *topic
	key             string
	tombstone       bool
	handlerBehavior handlerBehavior
	outcome         sendOutcome
	partition       samsa.PartitionID
	offset          samsa.Offset // -1 until the offset is known

	// The broker measures the record's age from an arrival time between arrivalMin and arrivalMax.
	arrivalMin, arrivalMax time.Time
	nextWithSameKey        *record       // the next record with the same key in a compacted partition
	expired                bool          // deletion was already allowed under an earlier topic configuration
	formerSlack            time.Duration // the largest retentionSlack of such configurations, which have sized its segment
	truncated              bool          // deleted by DeleteBefore
	compactionDeadline     time.Time     // a compaction must have covered the record by this time
	missingSince           time.Time     // time of the first snapshot that lacked the record
	readSince              time.Time     // since when all groups are known to have read it; zero if one has not

	delivery            deliveryState
	deliveryDue         time.Time // when the next handler attempt is due
	requeued            bool      // the record waits in a requeue topic, where it must never be lost
	hasDeadLetter       bool
	failedAt            time.Time // time of the latest failed attempt
	deadLetterRemovedAt time.Time // when Drop or SendBack removed the dead letter; zero if one may exist

	waitState
}

func (r *record) String() string {
	return fmt.Sprintf("record %d (%s/%d@%d, key %s, %s, %s, %s)", r.id, r.topic.Name, r.partition, r.offset, r.key, r.handlerBehavior, r.outcome, r.delivery)
}

func newModel() *model {
	return &model{startedAt: time.Now(), topics: make(map[string]*topic), ledger: ledgerModel{exported: make(map[int]bool)}}
}

// withLock calls change while holding mu. change must not block.
func (m *model) withLock(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

func (m *model) formatTime(t time.Time) string {
	return fmt.Sprintf("day %d %s", t.Sub(m.startedAt)/day, t.UTC().Format("15:04:05.000"))
}

// logEventLocked adds a line to the event history.
func (m *model) logEventLocked(format string, args ...any) {
	m.history = append(m.history, m.formatTime(time.Now())+"  "+fmt.Sprintf(format, args...))
}

// recordViolation records a violation of the named rule, unless an earlier violation has been recorded.
func (m *model) recordViolation(rule, format string, args ...any) {
	if m.violation == "" {
		m.violation = rule + ": " + fmt.Sprintf(format, args...)
		m.logEventLocked("VIOLATION of %s", m.violation)
	}
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// The following methods restate the limits that the documentation of TopicConfig promises.

func (t *topic) expires() bool                 { return t.Retention >= 0 && (!t.Compact || t.CompactAndDelete) }
func (t *topic) retention() time.Duration      { return cmp.Or(t.Retention, 7*day) }
func (t *topic) retentionSlack() time.Duration { return max(t.retention()/10, time.Minute) }
func (t *topic) maxCompactionLag() time.Duration {
	return cmp.Or(t.MaxCompactionLag, t.MinCompactionLag+day)
}
func (t *topic) tombstoneRetention() time.Duration {
	return cmp.Or(t.TombstoneRetention, day)
}

// mayBeDeleted reports whether the cluster is allowed to have deleted the record.
func (r *record) mayBeDeleted(now time.Time) bool {
	t, age := r.topic, now.Sub(r.arrivalMin)
	return r.expired || r.truncated || !t.deletedAt.IsZero() ||
		t.expires() && age >= t.retention() ||
		r.nextWithSameKey != nil && age >= t.MinCompactionLag ||
		r.tombstone && age >= t.MinCompactionLag+t.tombstoneRetention()
}

// exceededLimit describes the limit that requires the record to be gone from both the API and the
// disk by now. It returns "" if the record may still exist.
func (m *model) exceededLimit(r *record, now time.Time) (limit string) {
	switch t := r.topic; {
	case !t.deletedAt.IsZero():
		if now.Sub(t.deletedAt) > cleanupLimit {
			return "its topic"
		}
	case t.expires() && now.Sub(r.arrivalMax) > t.retention()+t.retentionSlack() && !m.keptAfterStop(r, now) && !m.keptForHandler(r, now):
		return fmt.Sprint("Retention ", t.retention())
	case r.nextWithSameKey != nil && now.Sub(r.nextWithSameKey.arrivalMax) > t.maxCompactionLag():
		return fmt.Sprint("MaxCompactionLag ", t.maxCompactionLag())
	case r.tombstone && !r.compactionDeadline.IsZero() && now.Sub(r.compactionDeadline) > t.tombstoneRetention()+cleanupLimit && !m.tombstoneKeptAfterStop(r, now):
		return fmt.Sprint("TombstoneRetention ", t.tombstoneRetention())
	}
	return ""
}

// heldCleanupLimit is how long after its handling a held record may remain: a commit, a poll of the
// groups, and a round of cleanup.
const heldCleanupLimit = 2 * time.Minute

// keptForHandler reports whether the default retention may keep r, because the handlers have yet to
// finish an earlier record or one of the same segment, or have only just done so.
func (m *model) keptForHandler(r *record, now time.Time) bool {
	t := r.topic
	return t.retention() == 7*day && !t.Compact && slices.ContainsFunc(m.records, func(other *record) bool {
		inReach := other.topic == t && other.partition == r.partition && other.arrivalMin.Sub(r.arrivalMax) <= t.retentionSlack()
		isNeeded := other.delivery == pending || now.Sub(other.deliveryDue) <= heldCleanupLimit
		return inReach && other.outcome == sendAccepted && isNeeded
	})
}

// scheduleDelivery sets when the record's next attempt is due. After a group reset, both the record and its
// requeued dead letter may be pending, so the later time applies.
func (r *record) scheduleDelivery(due time.Time) {
	r.deliveryDue, r.topic.lastDeliveryDue = latest(r.deliveryDue, due), latest(r.topic.lastDeliveryDue, due)
}

// markStored records the partition and offset, as learned from an acknowledgement or from reading
// the log. In a compacted topic, the record also supersedes older records with its key.
func (r *record) markStored(at samsa.Record) {
	r.outcome, r.partition, r.offset = sendAccepted, at.Partition, at.Offset
	r.arrivalMax = latest(r.arrivalMax, time.Now())
	if !r.topic.Compact {
		return
	}
	for _, older := range r.topic.records {
		if older.key == r.key && older.partition == r.partition && older.id < r.id && older.nextWithSameKey == nil {
			older.nextWithSameKey = r
		}
	}
}

// waiveDelivery stops expecting the delivery of a record that can no longer be read from its topic.
// It has no effect on a finished or requeued record.
func (r *record) waiveDelivery(state deliveryState) {
	if r.delivery == pending && !r.requeued {
		r.delivery, r.waitingSince = state, time.Time{}
	}
}

// setRetention applies a new Retention. Existing segments were sized for the old value, so after a
// reduction their records may stay for up to one new Retention period from now.
func (t *topic) setRetention(d time.Duration) {
	now := time.Now()
	for _, r := range slices.Concat(t.records, t.holes) {
		r.expired, r.formerSlack = r.mayBeDeleted(now), max(r.formerSlack, t.retentionSlack())
		if d < t.retention() {
			r.arrivalMax = latest(r.arrivalMax, now)
		}
	}
	t.Retention = d
}

// applyCrashRecovery updates the model for the restart after a crash. The age of recent records may
// restart from now, and older records in the same segment are deleted only together with them.
func (m *model) applyCrashRecovery(crash time.Time) {
	now := time.Now()
	for _, r := range m.recordsAndHoles() {
		window := crashWindow
		if r.topic.expires() {
			window += r.topic.retentionSlack()
		}
		if crash.Sub(r.arrivalMax) <= window {
			r.arrivalMax = latest(r.arrivalMax, now)
		}
		if crash.Sub(r.deadLetterRemovedAt) <= crashWindow {
			r.deadLetterRemovedAt = now
		}
		r.applyCrashToWaiting(crash)
	}
}

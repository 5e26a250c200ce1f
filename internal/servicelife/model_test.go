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
	// cleanupLimit is the uptime after which overdue deletions must be done. Cleanup runs every 10 s.
	cleanupLimit = 30 * time.Second
	// progressLimit is how long due work may wait. The session of a crashed member lasts 30 s.
	progressLimit = time.Minute
	// crashWindow is how long before a crash arrival times may be lost: an hour and one checkpoint.
	crashWindow = time.Hour + 30*time.Second
)

// A model holds the service's knowledge of its records. Its methods need mu; see update.
type model struct {
	mu        sync.Mutex
	began     time.Time
	topics    map[string]*topic // the current topic of each name
	records   []*record         // by ID
	upSince   time.Time         // the last start or stop of a broker
	working   time.Time         // when the workers started; zero while they are stopped
	story     []string
	violation string // the first one
}

// A topic lasts from its creation to its deletion. A recreated topic is another one.
type topic struct {
	samsa.TopicConfig // as requested: zero means the default
	records           []*record
	recreated         time.Time // zero for the first topic of its name
	deleted           time.Time
	outageUntil       time.Time // its handler fails until then
	blockedUntil      time.Time // its healthy records may wait behind the retries of an outage
	busyUntil         time.Time // the latest due time of its records
}

// An outcome is the result of a send.
type outcome string

const (
	unknown  outcome = "unknown"
	accepted outcome = "accepted"
	refused  outcome = "refused"
)

// A fate is the state of a record's delivery.
type fate string

const (
	open     fate = "open"
	handled  fate = "handled"
	dead     fate = "a dead letter"
	reported fate = "reported as lost"
	skipped  fate = "skipped by the operator"
)

type record struct {
	id        int
	topic     *topic
	key       string
	tombstone bool
	behavior  behavior
	outcome   outcome
	partition samsa.PartitionID
	offset    samsa.Offset // -1 until it is known

	// The record's age counts from a time between bornMin and bornMax.
	bornMin, bornMax time.Time
	successor        *record   // the next record of its key in a compacted partition
	expired          bool      // under an earlier configuration of its topic
	truncated        bool      // by DeleteBefore
	compactedBy      time.Time // a compaction must have covered it by then
	missingSince     time.Time // the first snapshot without it

	fate          fate
	due           time.Time // of its next attempt
	sentBack      bool      // it waits in a requeue topic, where nothing excuses its loss
	hasLetter     bool
	failed        time.Time // its last failed attempt
	letterRemoved time.Time // by Drop or SendBack; zero if it may have a letter
}

func (r *record) String() string {
	return fmt.Sprintf("record %d (%s/%d@%d, key %s, %s, %s, %s)", r.id, r.topic.Name, r.partition, r.offset, r.key, r.behavior, r.outcome, r.fate)
}

func newModel() *model { return &model{began: time.Now(), topics: make(map[string]*topic)} }

// update calls change with the model locked. change must not wait.
func (m *model) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
}

func (m *model) clock(t time.Time) string {
	return fmt.Sprintf("day %d %s", t.Sub(m.began)/day, t.UTC().Format("15:04:05.000"))
}

func (m *model) note(format string, args ...any) {
	m.story = append(m.story, m.clock(time.Now())+"  "+fmt.Sprintf(format, args...))
}

func (m *model) violate(rule, format string, args ...any) {
	if m.violation == "" {
		m.violation = rule + ": " + fmt.Sprintf(format, args...)
		m.note("VIOLATION of %s", m.violation)
	}
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// The limits below restate the documentation of TopicConfig.

func (t *topic) expires() bool            { return t.Retention >= 0 && (!t.Compact || t.CompactAndDelete) }
func (t *topic) retention() time.Duration { return cmp.Or(t.Retention, 7*day) }
func (t *topic) slack() time.Duration     { return max(t.retention()/10, time.Minute) }
func (t *topic) maxLag() time.Duration    { return cmp.Or(t.MaxCompactionLag, t.MinCompactionLag+day) }
func (t *topic) tombstones() time.Duration {
	return cmp.Or(t.TombstoneRetention, day)
}

// mayBeGone reports whether the cluster is allowed to have deleted the record.
func (r *record) mayBeGone(now time.Time) bool {
	t, age := r.topic, now.Sub(r.bornMin)
	return r.expired || r.truncated || !t.deleted.IsZero() ||
		t.expires() && age >= t.retention() ||
		r.successor != nil && age >= t.MinCompactionLag ||
		r.tombstone && age >= t.MinCompactionLag+t.tombstones()
}

// exceeded names the limit by which the record must be gone from API and disk, if there is one.
func (r *record) exceeded(now time.Time) (limit string) {
	switch t := r.topic; {
	case !t.deleted.IsZero():
		if now.Sub(t.deleted) > cleanupLimit {
			return "its topic"
		}
	case t.expires() && now.Sub(r.bornMax) > t.retention()+t.slack():
		return fmt.Sprint("Retention ", t.retention())
	case r.successor != nil && now.Sub(r.successor.bornMax) > t.maxLag():
		return fmt.Sprint("MaxCompactionLag ", t.maxLag())
	case r.tombstone && !r.compactedBy.IsZero() && now.Sub(r.compactedBy) > t.tombstones()+cleanupLimit:
		return fmt.Sprint("TombstoneRetention ", t.tombstones())
	}
	return ""
}

// schedule sets when the record's next attempt is due. After a reset, the record and its sent-back
// letter may both be open, so the later time counts.
func (r *record) schedule(due time.Time) {
	r.due, r.topic.busyUntil = latest(r.due, due), latest(r.topic.busyUntil, due)
}

// stored notes the record's position, from an acknowledgement or from the log.
func (r *record) stored(at samsa.Record) {
	r.outcome, r.partition, r.offset = accepted, at.Partition, at.Offset
	r.bornMax = latest(r.bornMax, time.Now())
	if !r.topic.Compact {
		return
	}
	for _, older := range r.topic.records {
		if older.key == r.key && older.partition == r.partition && older.id < r.id && older.successor == nil {
			older.successor = r
		}
	}
}

// excuse ends the wait for a record that can no longer be read from its topic.
func (r *record) excuse(f fate) {
	if r.fate == open && !r.sentBack {
		r.fate = f
	}
}

// setRetention applies a new Retention. Existing segments were sized for the old one, so after a
// reduction their records may take one new Retention.
func (t *topic) setRetention(d time.Duration) {
	now := time.Now()
	for _, r := range t.records {
		r.expired = r.mayBeGone(now)
		if d < t.retention() {
			r.bornMax = latest(r.bornMax, now)
		}
	}
	t.Retention = d
}

// recovered notes the restart after a crash. Recent records may count from now, and older ones that
// share a segment with them are deleted with them.
func (m *model) recovered(crash time.Time) {
	now := time.Now()
	for _, r := range m.records {
		window := crashWindow
		if r.topic.expires() {
			window += r.topic.slack()
		}
		if crash.Sub(r.bornMax) <= window {
			r.bornMax = latest(r.bornMax, now)
		}
		if crash.Sub(r.letterRemoved) <= crashWindow {
			r.letterRemoved = now
		}
	}
}

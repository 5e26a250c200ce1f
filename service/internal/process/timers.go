package process

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

// Expiry is the name of the timer that deletes an idle key.
const Expiry = ""

// releaseThreshold is the time for which the job of a cleared timer may occupy the scheduler. Removing a job costs
// another command.
const releaseThreshold = 10 * time.Minute

// maxDeferrals ends the wait for an earlier timer, whose job may have been canceled.
const maxDeferrals = 16

// deadLetterGrace is how much longer an idle key stays if it has a dead letter, so that the record
// can be sent back. A timer that is still set by then counts as one.
const deadLetterGrace = 30 * 24 * time.Hour

// probeInterval is the time after which a probe may be repeated, because it can be canceled too.
const probeInterval = time.Minute

// A Timer is a pending timer of one key. Times are in Unix milliseconds.
type Timer struct {
	Name string `json:"name"`
	Due  int64  `json:"due"`

	// Wake is the due time of the timer's job, which identifies that job. It is before Due if the timer has been
	// postponed, so that a timer which moves with each record needs no job per record.
	Wake int64 `json:"wake"`

	Idle int64 `json:"idle,omitempty"` // for Expiry, the idle time that Due includes

	Deferrals int `json:"deferrals,omitempty"` // how often it has let an earlier timer go first

	Dead bool `json:"dead,omitempty"` // its job has become a dead letter

	// Probe is the due time of a second job, which is sent if an overdue timer is set again. The first
	// job may then be in a backlog, or an operator may have canceled it. The probe follows it through
	// the inbox, so if the timer still waits for that job when the probe arrives, it needs a new one.
	Probe int64 `json:"probe,omitempty"`

	setByCall bool
}

// A storedTimer is an element of the encoded timers.
type storedTimer struct {
	Timer

	// DeadLetters has, for Expiry, the inbox offsets of the inputs' records that are dead letters.
	DeadLetters []samsa.Offset `json:"dead_letters,omitempty"`
}

// An Alarm identifies one job of a timer.
type Alarm struct {
	Name string `json:"name"`
	Wake int64  `json:"wake,omitempty"` // zero if the job only replaces that of a cleared timer
}

// A Job is the value of a record in the timer topic.
type Job struct {
	Alarm
	State string `json:"state,omitempty"` // the name of the state that has the timer
}

var nameEscaper = strings.NewReplacer("%", "%25", "/", "%2F")

// JobID returns the ID that all jobs of one timer share, so that each replaces the previous one.
func JobID(key, name string) string {
	const maxReadableBytes = 128
	id := nameEscaper.Replace(name) + "/" + key
	if len(id) > maxReadableBytes {
		return fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
	}
	return id
}

// Millis rounds a due time up, so that no timer is early. The result is positive.
func Millis(t time.Time) int64 { return max(t.Add(time.Millisecond-1).UnixMilli(), 1) }

// Timers tracks the changes of a key's timers during one call. It uses no I/O, clock or lock.
type Timers struct {
	scheduled   []Timer // the stored timers whose jobs are still to come
	current     []Timer
	deadLetters []samsa.Offset // stored with the Expiry, which each call replaces
}

// NoTimers is stored with a value that has no timers, so that it differs from one that another program has written.
const NoTimers = "[]"

// ParseTimers returns the timers that [Timers.Commit] has encoded.
func ParseTimers(stored []byte) (t Timers, err error) {
	if len(stored) == 0 || string(stored) == NoTimers {
		return t, nil
	}
	var list []storedTimer
	err = json.Unmarshal(stored, &list)
	t.scheduled = make([]Timer, len(list))
	for i, timer := range list {
		t.scheduled[i] = timer.Timer
		t.deadLetters = append(t.deadLetters, timer.DeadLetters...)
	}
	t.current = slices.Clone(t.scheduled)
	return t, err
}

func (t *Timers) encode() []byte {
	if len(t.current) == 0 {
		return nil
	}
	list := make([]storedTimer, len(t.current))
	for i, timer := range t.current {
		list[i].Timer = timer
		if timer.Name == Expiry {
			list[i].DeadLetters = t.deadLetters
		}
	}
	encoded, _ := json.Marshal(list) // these types cannot fail
	return encoded
}

func named(name string) func(Timer) bool { return func(t Timer) bool { return t.Name == name } }

func find(timers []Timer, name string) *Timer {
	if i := slices.IndexFunc(timers, named(name)); i >= 0 {
		return &timers[i]
	}
	return nil
}

// Set adds or moves a timer.
func (t *Timers) Set(timer Timer) {
	timer.setByCall = true
	if old := find(t.current, timer.Name); old != nil {
		*old = timer
	} else {
		t.current = append(t.current, timer)
	}
}

// ExpireAfter sets the [Expiry] to idle after now, and after all other timers. It does not wait for those to fire, because
// one may become a dead letter, and be dropped.
func (t *Timers) ExpireAfter(now, idle int64) {
	t.Clear(Expiry)
	for _, timer := range t.current {
		now = max(now, timer.Due)
	}
	t.Set(Timer{Name: Expiry, Due: now + idle, Idle: idle})
}

// Clear removes a timer, if it is set.
func (t *Timers) Clear(name string) { t.current = slices.DeleteFunc(t.current, named(name)) }

// ClearAll removes all timers.
func (t *Timers) ClearAll() { t.current = nil }

// Len returns the number of timers.
func (t *Timers) Len() int { return len(t.current) }

// An Effect is the result of an alarm.
type Effect uint8

// The effects.
const (
	Outdated  Effect = iota // nothing has changed
	Postponed               // the timer needs another job, or was an Expiry that no longer applies
	Fired                   // the timer has been removed, and its function must be called
)

// Ring applies an alarm that was delivered at the given time. idle is the present idle time of keys, or zero if they do
// not expire. It replaces the one with which an Expiry was set.
func (t *Timers) Ring(a Alarm, delivered, idle int64) Effect {
	timer := find(t.current, a.Name)
	if timer == nil || (timer.Wake != a.Wake && !t.isProbe(a)) {
		return Outdated
	}
	t.scheduled = slices.DeleteFunc(t.scheduled, named(a.Name))
	if t.isProbe(a) {
		return Postponed
	}
	if a.Name == Expiry {
		if idle == 0 {
			t.Clear(Expiry)
			return Postponed
		}
		if len(t.current) > 1 || len(t.deadLetters) > 0 {
			idle += deadLetterGrace.Milliseconds()
		}
		timer.Due, timer.Idle = timer.Due-timer.Idle+idle, idle
	}
	if timer.Due > max(a.Wake, delivered) { // the barrier has not covered the records until Due
		return Postponed
	}
	// The jobs of postponed timers are not in the order of their due times.
	precedes := func(other Timer) bool {
		return other.Name != Expiry && !other.Dead && other.Due < timer.Due && other.Due <= delivered
	}
	if a.Name != Expiry && timer.Deferrals < maxDeferrals && slices.ContainsFunc(t.current, precedes) {
		timer.Deferrals++
		return Postponed
	}
	t.Clear(a.Name)
	return Fired
}

// Commit returns the encoded timers, which are nil if there are none, and the jobs to send with them.
func (t *Timers) Commit(now int64) (encoded []byte, jobs []Alarm) {
	for i := range t.current {
		timer := &t.current[i]
		if wake, needed := timer.schedule(find(t.scheduled, timer.Name), now); needed {
			jobs = append(jobs, Alarm{timer.Name, wake})
		}
	}
	for _, old := range t.scheduled {
		if old.Wake > now+releaseThreshold.Milliseconds() && find(t.current, old.Name) == nil {
			jobs = append(jobs, Alarm{Name: old.Name})
		}
	}
	return t.encode(), jobs
}

// schedule decides which jobs the timer relies on, and returns the due time of a new one if it needs
// that. old is the stored timer, or nil if there is none or this call has consumed its job.
func (t *Timer) schedule(old *Timer, now int64) (wake int64, needed bool) {
	switch {
	case old == nil:
	case !t.setByCall:
		return 0, false
	case old.Dead:
	case now < old.Wake && old.Wake <= t.Due:
		t.Wake = old.Wake
		return 0, false
	case old.Due == t.Due: // a new job for each record of a backlog would be too costly
		t.Wake = old.Wake
		if old.Probe != 0 && now < old.Probe+probeInterval.Milliseconds() {
			t.Probe = old.Probe
			return 0, false
		}
		t.Probe = max(now, t.Wake+1)
		return t.Probe, true
	}
	t.Wake = t.Due
	t.Dead = false
	t.Probe = 0
	return t.Wake, true
}

func (t *Timers) isProbe(a Alarm) bool {
	timer := find(t.current, a.Name)
	return timer != nil && timer.Probe != 0 && timer.Probe == a.Wake
}

// JobID returns the ID for a job that [Timers.Commit] has returned. A probe has its own, so that it
// does not replace the job that it follows.
func (t *Timers) JobID(key string, a Alarm) string {
	if t.isProbe(a) {
		return "%probe/" + JobID(key, a.Name) // no escaped name begins like this
	}
	return JobID(key, a.Name)
}

// Snapshot returns a copy of the timers that are set.
func (t *Timers) Snapshot() []Timer { return slices.Clone(t.current) }

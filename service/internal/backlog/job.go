package backlog

import (
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa"
)

// A Key is the hash of a record's key. Records whose keys collide share a queue, which only delays
// them.
type Key uint64

// NoKey is the Key of a record that has no key, and therefore no queue.
const NoKey Key = 0

// KeyOf returns the Key for a record's key.
func KeyOf(key []byte) Key {
	if key == nil {
		return NoKey
	}
	return max(Key(xxhash.Sum64(key)), 1)
}

// A Job is the index entry of an ordered job, or of a scheduled job that has become due. It takes
// 48 bytes.
type Job struct {
	At     samsa.Offset // offset of the payload in the wait log
	Source samsa.Offset // offset of the original record; -1 for a scheduled job

	retryAt  int64
	key      Key
	next     *Job   // the next job in the key's circular queue
	since    uint32 // when the record was sent or became due, in Unix seconds
	attempts uint16
	flags    jobFlags
	shortage Shortage
}

type jobFlags uint8

const (
	hasState   jobFlags = 1 << iota // the log has a state entry
	pending                         // the job is in Index.timers, ready, lastAttempts or shortages, or in a plan
	holdsToken                      // the job has taken a token for its last attempt
	finished
	held // see SetHeld
)

func (j *Job) is(f jobFlags) bool { return j.flags&f != 0 }

// Finished reports whether [Index.Finish] has been called for the job.
func (j *Job) Finished() bool { return j.is(finished) }

// SetHeld records whether the job's last attempt has failed during an outage, and is to be repeated. The
// log does not store this.
func SetHeld(j *Job, on bool) {
	if j.flags &^= held; on {
		j.flags |= held
	}
}

// IsHeld returns the value of [SetHeld].
func IsHeld(j *Job) bool { return j.is(held) }

// Key returns the key of the job's queue.
func (j *Job) Key() Key { return j.key }

// State returns the state of the job's attempts.
func (j *Job) State() State { return State{int(j.attempts), j.retryAt} }

func (j *Job) setState(s State) {
	j.attempts, j.retryAt = uint16(min(s.Attempts, math.MaxUint16)), s.RetryAt
}

func newJob(at samsa.Offset, p *Payload, key Key, now int64) *Job {
	sent := p.Record.Time.UnixMilli()
	if sent <= 0 || sent > now {
		sent = now
	}
	j := &Job{At: at, Source: p.Source, key: key, since: uint32(sent / 1000)}
	j.setState(p.State)
	return j
}

// Millis converts a time before which nothing may happen to Unix milliseconds, rounding up. The zero
// time becomes 0.
func Millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(t.Add(time.Millisecond-1).UnixMilli(), 1)
}

// A jobQueue is a FIFO queue. It releases its memory when it runs empty.
type jobQueue []*Job

func (q *jobQueue) pop() *Job {
	j := (*q)[0]
	if (*q)[0], *q = nil, (*q)[1:]; len(*q) == 0 {
		*q = nil
	}
	return j
}

// A jobList keeps jobs in the order in which they were added, and removes finished ones lazily. Its
// first job is unfinished.
type jobList struct {
	jobs     jobQueue
	finished int
}

// recordFinish must be called when one of the jobs has finished.
func (l *jobList) recordFinish() {
	for l.finished++; len(l.jobs) > 0 && l.jobs[0].is(finished); l.finished-- {
		l.jobs.pop()
	}
	if l.finished > len(l.jobs)/2 {
		l.jobs, l.finished = slices.Clone(slices.DeleteFunc(l.jobs, func(j *Job) bool { return j.is(finished) })), 0
	}
}

// keyQueues maps each key to the last job of its queue.
type keyQueues map[Key]*Job

func (qs keyQueues) front(key Key) *Job {
	if last := qs[key]; last != nil {
		return last.next
	}
	return nil
}

func (qs keyQueues) pushFront(j *Job) {
	if last := qs[j.key]; last != nil {
		j.next, last.next = last.next, j
	} else {
		j.next, qs[j.key] = j, j
	}
}

func (qs keyQueues) pushBack(j *Job) {
	qs.pushFront(j)
	qs[j.key] = j
}

func (qs keyQueues) popFront(key Key) {
	last := qs[key]
	front := last.next
	if front == last {
		delete(qs, key)
	}
	last.next = front.next
	front.next = nil
}

// remove takes time in proportion to the job's distance from the front.
func (qs keyQueues) remove(j *Job) {
	previous := qs[j.key]
	for previous.next != j {
		previous = previous.next
	}
	switch {
	case previous == j:
		delete(qs, j.key)
	case qs[j.key] == j:
		qs[j.key] = previous
	}
	previous.next = j.next
	j.next = nil
}

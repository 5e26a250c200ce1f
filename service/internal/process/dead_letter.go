package process

import (
	"encoding/json"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

const (
	maxListedDeadLetters = 32

	// unlistedDeadLetters stands for all further ones. Nothing resolves it.
	unlistedDeadLetters samsa.Offset = -1
)

// WithDeadLetter returns the stored timers of a key after one of its inbox records has become a
// dead letter. They need no new job.
func WithDeadLetter(stored []byte, rec samsa.Record) []byte {
	source, isCopy := AtSource(rec)
	t, err := ParseTimers(stored)
	if !isCopy || err != nil || t.Len() == 0 {
		return stored
	}
	if process, _ := topics.ParseName(rec.Topic); source.Topic == topics.TimerTopic(process) {
		t.markDead(rec.Value)
	} else {
		t.addDeadLetter(rec.Offset)
	}
	return t.encode()
}

// markDead marks the timer that relies on an encoded [Job], if there is one.
func (t *Timers) markDead(value []byte) {
	var job Job
	if json.Unmarshal(value, &job) != nil {
		return
	}
	if timer := find(t.current, job.Name); timer != nil && timer.Wake == job.Wake {
		timer.Dead = true
		timer.Probe = 0 // it would repeat the failed call
	}
}

func (t *Timers) addDeadLetter(offset samsa.Offset) {
	t.ResolveDeadLetter(offset) // it may have been sent back
	if len(t.deadLetters) >= maxListedDeadLetters {
		offset = unlistedDeadLetters
	}
	if !slices.Contains(t.deadLetters, offset) {
		t.deadLetters = append(t.deadLetters, offset)
	}
}

// ResolveDeadLetter lets the key expire without waiting for the record at an offset of the inbox.
func (t *Timers) ResolveDeadLetter(offset samsa.Offset) {
	t.deadLetters = slices.DeleteFunc(t.deadLetters, func(o samsa.Offset) bool { return o == offset })
}

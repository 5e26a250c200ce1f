package model

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
)

// An entry is a record. An empty value is a tombstone.
type entry struct {
	offset     samsa.Offset
	key, value string
}

// A logState has all records of one history of a log, including deleted and compacted ones.
type logState struct {
	entries    []entry
	start, end samsa.Offset
}

type topicState struct {
	id   string
	logs []logState
}

// log returns a partition, which is empty if it does not exist yet.
func (t topicState) log(p int) logState {
	if p >= len(t.logs) {
		return logState{}
	}
	return t.logs[p]
}

// A state is the content of a cluster between two changes.
type state struct {
	cluster partition.UUID
	// from is when the change to this state began, and until is when the next one was acknowledged, or
	// zero. Outside that time, no client can see the state.
	from, until time.Time
	topics      map[string]topicState
	commit      samsa.Offset // of the bank's group; -1 if there is none
}

func (s *state) clone() *state {
	c := *s
	c.topics = maps.Clone(s.topics)
	for name, t := range c.topics {
		c.topics[name] = topicState{t.id, slices.Clone(t.logs)}
	}
	return &c
}

// A history is a sequence of states.
type history []*state

func (h history) current() *state { return h[len(h)-1] }

// change runs an operation, which must describe its effect in next.
func (w *world) change(op func(next *state)) {
	time.Sleep(time.Millisecond) // so that the times of states order them
	last := w.history.current()
	next := last.clone()
	next.from = time.Now()
	op(next)
	last.until = time.Now()
	w.record(next)
	time.Sleep(time.Millisecond)
}

// A claim says that a point shows a cluster as it was during a period.
type claim struct {
	point    uint64
	cluster  partition.UUID
	from, to time.Time
}

// during returns the states that may have been visible during a claim's period.
func (h history) during(c claim) (states history) {
	for _, s := range h {
		if s.cluster == c.cluster && !s.from.After(c.to) && (s.until.IsZero() || !s.until.Before(c.from)) {
			states = append(states, s)
		}
	}
	return states
}

type logID struct {
	topicID   string
	partition int
}

// A peak has the highest start offset of a log by some time, and the offset after its highest record, in any cluster.
type peak struct {
	by          time.Time
	start, next samsa.Offset
}

// record appends a state to the history.
func (w *world) record(s *state) {
	w.history = append(w.history, s)
	for _, t := range s.topics {
		for p, l := range t.logs {
			id := logID{t.id, p}
			last := w.highest(id, time.Now())
			raised := peak{s.from, max(last.start, l.start), last.next}
			if len(l.entries) > 0 {
				raised.next = max(last.next, l.entries[len(l.entries)-1].offset+1)
			}
			if raised.start > last.start || raised.next > last.next {
				w.peaks[id] = append(w.peaks[id], raised)
			}
		}
	}
}

func (w *world) highest(id logID, by time.Time) peak {
	for _, p := range slices.Backward(w.peaks[id]) {
		if !p.by.After(by) {
			return p
		}
	}
	return peak{}
}

func entriesFrom(entries []entry, start samsa.Offset) []entry {
	for len(entries) > 0 && entries[0].offset < start {
		entries = entries[1:]
	}
	return entries
}

func entriesBefore(entries []entry, end samsa.Offset) []entry {
	return entries[:len(entries)-len(entriesFrom(entries, end))]
}

// tableOf returns the newest value of each key that is not deleted.
func tableOf(entries []entry) map[string]entry {
	table := make(map[string]entry)
	for _, e := range entries {
		if table[e.key] = e; e.value == "" {
			delete(table, e.key)
		}
	}
	return table
}

// Package diagnostics defines the report in which the handlers of a group member describe their
// trouble. It travels in the member's heartbeats, so a health check in any process can read it from the
// group's coordinator. It is never stored.
package diagnostics

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
)

// maxErrorBytes keeps a report within group.MaxDiagnostics, even if every byte needs an escape.
const maxErrorBytes = 400

// A Report is the zero value if the member has neither trouble nor state.
type Report struct {
	Failure Failure  `json:"failure,omitzero"` // of the unfinished record with the most attempts
	Slow    SlowCall `json:"slow,omitzero"`    // the longest one
	Paused  string   `json:"paused,omitempty"` // why the member starts no handlers
	Keys    KeyUsage `json:"keys,omitzero"`

	Stateless bool `json:"stateless,omitempty"` // Paused concerns handlers without state
}

// A Record identifies the record that a handler was called for.
type Record struct {
	Topic     string            `json:"topic"`
	Partition samsa.PartitionID `json:"partition"`
	Offset    samsa.Offset      `json:"offset"`
}

// A Failure is the latest failed attempt of a record.
type Failure struct {
	Record
	Attempt int    `json:"attempt"`
	Error   string `json:"error"`
}

// HeldPrefix begins the error of a record that waits for an outage or a deploy to end. A wait topic stores only
// the text, so a separate field would not survive a restart.
const HeldPrefix = "waiting up to "

// IsHeld reports whether the record waits for an outage or a deploy to end.
func (f Failure) IsHeld() bool { return strings.HasPrefix(f.Error, HeldPrefix) }

// A SlowCall is a handler call that should have returned by now.
type SlowCall struct {
	Record
	Running time.Duration `json:"running_ns"`
}

// Merge keeps the worse failure, the longer call, the tighter limit and one pause of the two reports.
func (r *Report) Merge(other Report) {
	r.Keys = tighter(r.Keys, other.Keys)
	r.Paused, r.Stateless = max(r.Paused, other.Paused), r.Stateless || other.Stateless
	if other.Failure.Attempt > r.Failure.Attempt {
		r.Failure = other.Failure
	}
	if other.Slow.Running > r.Slow.Running {
		r.Slow = other.Slow
	}
}

// Encode returns "" for the zero value.
func (r Report) Encode() string {
	if r == (Report{}) {
		return ""
	}
	b, _ := json.Marshal(r.shortened()) // strings and integers cannot fail
	return string(b)
}

// shortened returns a report that fits in a heartbeat. That has space for one error, and a pause matters more.
func (r Report) shortened() Report {
	if r.Paused != "" {
		r.Failure = Failure{}
	}
	r.Paused, r.Failure.Error = truncate(r.Paused), truncate(r.Failure.Error)
	return r
}

func truncate(text string) string {
	if len(text) <= maxErrorBytes {
		return text
	}
	return textfmt.Truncate(text, maxErrorBytes) + "…"
}

// Parse is the inverse of [Report.Encode]. It returns the zero value for any other text.
func Parse(text string) (r Report) {
	if json.Unmarshal([]byte(text), &r) != nil {
		return Report{}
	}
	return r
}

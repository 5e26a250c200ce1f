package outbox

import (
	"slices"
	"strings"
	"time"
)

const (
	// holdDuration is the time after which the relay tries the held rows again.
	holdDuration = 30 * time.Second

	// maxHeldKeys bounds the size of the query. Beyond it, a row holds back its whole topic.
	maxHeldKeys = 100
)

// holds lists the topics and keys whose oldest row cannot be published. Their later rows must wait, to
// keep the order. Holds need not be stored, because a relay without them meets that row first.
type holds struct {
	topics []string
	keys   []int64
	since  time.Time // when the first was added, plus the extensions
}

// add holds the key of r, or its topic, and reports which.
func (h *holds) add(r *row, wholeTopic bool) (scope string) {
	if h.since.IsZero() {
		h.since = time.Now()
	}
	if wholeTopic || len(h.keys) == maxHeldKeys {
		h.topics = append(h.topics, r.topic)
		return "topic"
	}
	h.keys = append(h.keys, r.keyHash)
	return "key"
}

// extend postpones the expiry by the duration of a failed transaction. Otherwise the holds could expire
// each time before the relay has found them all, and it would never reach the other rows.
func (h *holds) extend(d time.Duration) {
	if !h.since.IsZero() {
		h.since = h.since.Add(d)
	}
}

func (h *holds) covers(r *row) bool {
	return slices.Contains(h.topics, r.topic) || slices.Contains(h.keys, r.keyHash)
}

func (h *holds) expired() bool { return !h.since.IsZero() && time.Since(h.since) >= holdDuration }

// condition returns the SQL that excludes the held rows, to be appended to a WHERE clause.
func (h *holds) condition() (sql string, args []any) {
	sql, args = appendNotIn(sql, args, "topic", h.topics)
	return appendNotIn(sql, args, "key_hash", h.keys)
}

func appendNotIn[T any](sql string, args []any, column string, values []T) (string, []any) {
	if len(values) == 0 {
		return sql, args
	}
	for _, v := range values {
		args = append(args, v)
	}
	return sql + " AND " + column + " NOT IN (?" + strings.Repeat(", ?", len(values)-1) + ")", args
}

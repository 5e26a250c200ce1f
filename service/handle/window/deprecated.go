package window

import (
	"time"

	"github.com/samsalog/samsa"
)

// Reads is the former name of [Window.AcceptsOffset].
//
// Deprecated: Use AcceptsOffset.
func (w *Window) Reads(offset samsa.Offset) bool { return w.AcceptsOffset(offset) }

// Spent is the former name of [Window.AttemptsExhausted].
//
// Deprecated: Use AttemptsExhausted.
func (w *Window) Spent(it *Item) bool { return w.AttemptsExhausted(it) }

// Buried is the former name of [Window.MarkDeadLettered].
//
// Deprecated: Use MarkDeadLettered.
func (w *Window) Buried(now time.Time, it *Item, exhausted bool) {
	w.MarkDeadLettered(now, it, exhausted)
}

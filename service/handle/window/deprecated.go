package window

import (
	"time"

	"github.com/samsalog/samsa"
)

// Reads is the former name of [Window.Accepts].
//
// Deprecated: Use Accepts.
func (w *Window) Reads(offset samsa.Offset) bool { return w.Accepts(offset) }

// Spent is the former name of [Window.Exhausted].
//
// Deprecated: Use Exhausted.
func (w *Window) Spent(it *Item) bool { return w.Exhausted(it) }

// Buried is the former name of [Window.DeadLettered].
//
// Deprecated: Use DeadLettered.
func (w *Window) Buried(now time.Time, it *Item, exhausted bool) { w.DeadLettered(now, it, exhausted) }

package window

import "time"

// Mark is the former name of [BatchID].
//
// Deprecated: Use [BatchID].
type Mark = BatchID

// Again is the former name of [Retry].
//
// Deprecated: Use [Retry].
const Again = Retry

// Room is the former name of [Window.CanSend].
//
// Deprecated: Use [Window.CanSend].
func (w *Window) Room() bool { return w.CanSend() }

// Leave is the former name of [Window.Add].
//
// Deprecated: Use [Window.Add].
func (w *Window) Leave(now time.Time, f *Flight, count int) { w.Add(now, f, count) }

// Land is the former name of [Window.RemoveOldest].
//
// Deprecated: Use [Window.RemoveOldest].
func (w *Window) Land(written bool) { w.RemoveOldest(written) }

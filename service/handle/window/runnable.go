package window

// RunnableKeys returns the keys of the running records, and then of those that may start now, in their order.
func (w *Window) RunnableKeys() (keys []string) {
	for it := range w.runningItems() {
		keys = append(keys, it.key)
	}
	for it := w.scheduler.ready.head; it != nil; it = it.nextReady {
		keys = append(keys, it.key)
	}
	return keys
}

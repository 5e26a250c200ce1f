package window

// Key returns the record's key as it was read.
func (it *Item) Key() string { return it.key }

// IsRunningKey reports whether a record with the key has an attempt in progress.
func (w *Window) IsRunningKey(key string) bool {
	for it := range w.runningItems() {
		if it.key == key && it.Record.Key != nil {
			return true
		}
	}
	return false
}

// DeferNext sets the record that [Window.Next] returns aside until [Window.ResumeDeferred]. It keeps its
// place in the order of its key.
func (w *Window) DeferNext() {
	s := &w.scheduler
	s.deferred = append(s.deferred, s.ready.head)
	s.ready.removeHead()
}

// ResumeDeferred makes the deferred records runnable again, and reports whether there were any.
func (w *Window) ResumeDeferred() bool {
	deferred := w.scheduler.deferred
	w.scheduler.deferred = nil
	for _, it := range deferred {
		w.scheduler.ready.insertByOffset(it)
	}
	return len(deferred) > 0
}

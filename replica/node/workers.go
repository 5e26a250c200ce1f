package node

import "sync"

// workerGroup tracks the goroutines that the node waits for when it stops. It also holds the node's
// counters. Unlike with a [sync.WaitGroup], work may start at any time, because requests can still
// arrive while the node stops.
type workerGroup struct {
	counters brokerCounters

	mu      sync.Mutex // guards the fields below
	running int
	idle    chan struct{} // closed when running drops to 0; nil unless someone waits for that
}

// Go runs f in a new goroutine, so the caller may hold locks that f needs. Once the node's context
// is canceled, f must return promptly.
func (w *workerGroup) Go(f func()) {
	w.mu.Lock()
	w.running++
	w.mu.Unlock()
	go func() {
		defer w.done()
		f()
	}()
}

func (w *workerGroup) done() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.running--; w.running == 0 && w.idle != nil {
		close(w.idle)
		w.idle = nil
	}
}

// wait waits until no worker is running.
func (w *workerGroup) wait() {
	w.mu.Lock()
	if w.running > 0 && w.idle == nil {
		w.idle = make(chan struct{})
	}
	idle := w.idle
	w.mu.Unlock()
	if idle != nil {
		<-idle
	}
}

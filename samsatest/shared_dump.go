package samsatest

import (
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/testhook"
)

// A dump stops all goroutines, for a time that grows with the number of parallel runs. Their timers expire
// meanwhile, so a dump that directly follows another finds many of them active, and its caller needs yet
// another. The runs in real time therefore share their dumps, and leave time between them.
var sharedDumps = dumpSharer{dump: dumpGoroutines}

const (
	dumpSpacing    = 4 // the time after a dump, as a multiple of its duration
	maxDumpSpacing = 2 * time.Second
)

// A dumpSharer serves concurrent callers with one dump.
type dumpSharer struct {
	dump func() *goroutineDump

	mu       sync.Mutex
	pending  *pendingDump // has not begun; may be nil
	previous *pendingDump // may be nil
}

// A pendingDump gets its other fields before done is closed.
type pendingDump struct {
	done      chan struct{}
	byID      map[int64]goroutine
	restUntil time.Time
}

// next returns a dump that has begun after the call.
func (s *dumpSharer) next() *goroutineDump {
	s.mu.Lock()
	isFirst := s.pending == nil
	if isFirst {
		s.pending = &pendingDump{done: make(chan struct{})}
	}
	d := s.pending
	previous := s.previous
	s.mu.Unlock()
	if isFirst {
		s.take(d, previous)
	}
	<-d.done
	return &goroutineDump{self: testhook.GoroutineID(), byID: d.byID}
}

func (s *dumpSharer) take(d, previous *pendingDump) {
	defer close(d.done)
	if previous != nil {
		<-previous.done
		time.Sleep(time.Until(previous.restUntil))
	}
	s.mu.Lock()
	s.pending = nil
	s.previous = d
	s.mu.Unlock()
	began := time.Now()
	d.byID = s.dump().byID
	d.restUntil = time.Now().Add(min(dumpSpacing*time.Since(began), maxDumpSpacing))
}

// goroutines returns the goroutines of the process, at some instant during the call.
func (c *Cluster) goroutines() *goroutineDump {
	if c.pauses == nil {
		return dumpGoroutines()
	}
	return sharedDumps.next()
}

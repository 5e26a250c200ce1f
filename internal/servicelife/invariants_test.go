package servicelife

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
)

// invariants are checked after each operation and during waits, with the model locked. The rules
// "routing", "integrity" and "availability" are checked where records and errors arrive, and
// "resources" at the end of a life.
var invariants = []struct {
	name  string
	check func(*model, *snapshot) error
}{
	{"durability", nothingIsDeletedEarly},
	{"expiry", nothingOutlivesItsLimit},
	{"letters", lettersStayUntilRemoved},
	{"progress", dueRecordsAreFinished},
	{"lag", lagReachesZero},
	{"files", filesAreBounded},
}

func (l *life) check() *snapshot {
	s := l.snapshot()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.learn(s)
	for _, invariant := range invariants {
		if err := invariant.check(l.model, s); err != nil {
			l.violate(invariant.name, "%v", err)
		}
	}
	if l.violation != "" {
		l.t.FailNow()
	}
	return s
}

func nothingIsDeletedEarly(m *model, s *snapshot) error {
	onDisk := make(map[*record]bool)
	for _, f := range s.files {
		for _, r := range f.records {
			onDisk[r] = true
		}
	}
	for _, r := range m.records {
		if r.outcome != accepted || r.mayBeGone(s.ended) {
			continue
		}
		if !s.readable[r] {
			return fmt.Errorf("%v of %s is gone", r, m.clock(r.bornMin))
		}
		// This proves that the search of the files works. A compaction may rename files during it.
		if !onDisk[r] && !r.topic.Compact {
			return fmt.Errorf("%v is in no file", r)
		}
	}
	return nil
}

func nothingOutlivesItsLimit(m *model, s *snapshot) error {
	for r := range s.readable {
		if r.truncated || !r.topic.deleted.IsZero() {
			return fmt.Errorf("%v is readable after its deletion", r)
		}
		if limit := r.exceeded(s.began); limit != "" && s.cleaned {
			return fmt.Errorf("%v of %s outlives %s", r, m.clock(r.bornMax), limit)
		}
	}
	for _, f := range s.files {
		for _, r := range f.records {
			limit := ""
			switch {
			case strings.HasPrefix(f.dir, handlerGroup+".again"): // see retire
			case !strings.HasPrefix(f.dir, handlerGroup+".dead"):
				limit = r.exceeded(s.began)
			case !r.letterRemoved.IsZero() && s.began.Sub(r.letterRemoved) > day:
				limit = "the removal of its letter"
			}
			if limit != "" && s.cleaned {
				return fmt.Errorf("%v of %s outlives %s in %s of broker %d", r, m.clock(r.bornMax), limit, f.path, f.broker)
			}
		}
	}
	return nil
}

func lettersStayUntilRemoved(m *model, s *snapshot) error {
	for _, r := range m.records {
		switch {
		case r.hasLetter && len(s.letters[r]) == 0:
			return fmt.Errorf("the letter of %v is gone", r)
		case r.hasLetter && r.failed.IsZero():
			return fmt.Errorf("%v has a letter but never failed", r)
		}
	}
	return nil
}

// overdue reports whether the workers have had enough time for work that was due at the given times.
func (m *model) overdue(s *snapshot, due ...time.Time) bool {
	return !m.working.IsZero() && s.began.Sub(latest(m.working, m.upSince, latest(due...))) > progressLimit
}

// awaited reports whether the record has yet to be handled, become a dead letter or be reported. A
// reader of a compacted topic needs only the records that the topic must keep.
func (r *record) awaited(now time.Time) bool {
	return r.outcome == accepted && r.fate == open && !(r.topic.Compact && r.mayBeGone(now))
}

func dueRecordsAreFinished(m *model, s *snapshot) error {
	for _, r := range m.records {
		switch {
		case !r.awaited(s.ended):
		case !r.sentBack && !r.missingSince.IsZero():
			if m.overdue(s, r.missingSince, r.topic.blockedUntil) {
				return fmt.Errorf("%v was deleted before it was handled, and no log message reports it", r)
			}
		case m.overdue(s, r.due, r.topic.blockedUntil):
			return fmt.Errorf("%v has been due since %s (sent back: %t)", r, m.clock(r.due), r.sentBack)
		}
	}
	return nil
}

func lagReachesZero(m *model, s *snapshot) error {
	for _, lag := range s.lags {
		if t := m.topics[lag.Topic]; t != nil && lag.Records != 0 && m.overdue(s, t.busyUntil, t.blockedUntil) {
			return fmt.Errorf("%s has no work left, but a lag of %d", lag.Topic, lag.Records)
		}
	}
	return nil
}

// filesAreBounded allows each directory a fixed number of files, plus those of the segments that
// hold records of the service. The limits of the records bound the latter.
func filesAreBounded(m *model, s *snapshot) error {
	const fixed, perSegment = 25, 5
	type directory struct {
		broker samsa.BrokerID
		name   string
	}
	files, segments := make(map[directory][]string), make(map[directory]int)
	for _, f := range s.files {
		dir := directory{f.broker, f.dir}
		files[dir] = append(files[dir], filepath.Base(f.path))
		segments[dir] += min(len(f.records), 1)
	}
	// With CompactAndDelete, a segment that compaction has emptied may stay until it expires.
	emptied := make(map[string]int)
	for _, r := range m.records {
		if t := r.topic; t.CompactAndDelete && !s.readable[r] && s.began.Sub(r.bornMax) <= t.retention()+t.slack() {
			emptied[fmt.Sprint(t.Name, "-", r.partition)]++
		}
	}
	for dir, names := range files {
		partition, _, _ := strings.Cut(dir.name, "~") // the directory of a recreated topic may have a suffix
		if limit := fixed + perSegment*(segments[dir]+emptied[partition]); len(names) > limit && s.cleaned {
			return fmt.Errorf("%q of broker %d has more than %d files: %v", dir.name, dir.broker, limit, names)
		}
	}
	return nil
}

// usage is the resource consumption of the test process.
type usage struct{ heap, goroutines, openFiles int }

func (l *life) measure() (u usage) {
	synctest.Wait()
	runtime.GC()
	runtime.GC() // the second one empties sync.Pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	u.heap, u.goroutines = int(stats.HeapAlloc), runtime.NumGoroutine()
	for _, id := range l.cluster.Brokers() {
		u.openFiles += len(l.cluster.Disk(id).Handles())
	}
	return u
}

// checkResources compares the running service with a restarted one on the same data. The model and
// the fake disks count on both sides, so the difference is the growth that is due to age alone.
func (l *life) checkResources() {
	aged := l.measure()
	l.shutDown()
	l.start()
	l.startWorkers()
	l.sleep(cleanupLimit)
	l.check()
	fresh := l.measure()
	l.say("resources: %+v before the restart, %+v after it", aged, fresh)
	// The allowances cover bounded caches, and the brokers having other roles after the restart.
	flat := aged.heap-fresh.heap <= 1300<<10 &&
		aged.goroutines-fresh.goroutines <= 15*l.brokers &&
		aged.openFiles-fresh.openFiles <= 20*l.brokers
	l.require(flat, "resources", "the service uses %+v, but only %+v after a restart", aged, fresh)
}

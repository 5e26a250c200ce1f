package servicelife

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
)

// invariants are checked after each operation and during waits, with the model locked. The rules
// "routing", "integrity", "order", "schedule" and "availability" are instead checked wherever records
// and errors are received, the ledger's rules by checkLedger, the agenda's by checkAgenda, and "resources"
// at the end of a simulation.
var invariants = []struct {
	name  string
	check func(*model, *clusterSnapshot) error
}{
	{"durability", checkNoEarlyDeletion},
	{"expiry", checkExpiredRecordsDeleted},
	{"expiry", checkFinishedRecordsLeaveWaitTopics},
	{"letters", checkDeadLettersRetained},
	{"progress", checkDueRecordsFinished},
	{"lag", checkLagReachesZero},
	{"files", checkFileCounts},
}

// checkInvariants takes a snapshot, ends the simulation if any rule has been violated, and returns
// the snapshot.
func (sim *simulation) checkInvariants() *clusterSnapshot {
	sim.checkRemote()
	sim.checkAgenda()
	sim.trackGroupPositions()
	s := sim.takeSnapshot()
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.applySnapshot(s)
	for _, invariant := range invariants {
		if err := invariant.check(sim.model, s); err != nil {
			sim.recordViolation(invariant.name, "%v", err)
		}
	}
	if sim.violation != "" {
		sim.t.FailNow()
	}
	return s
}

func checkNoEarlyDeletion(m *model, s *clusterSnapshot) error {
	onDisk := make(map[*record]bool)
	for _, f := range s.files {
		for _, r := range f.records {
			onDisk[r] = true
		}
	}
	for _, r := range m.records {
		if r.outcome != sendAccepted || r.mayBeDeleted(s.endedAt) {
			continue
		}
		if !s.readable[r] {
			return fmt.Errorf("%v of %s is gone", r, m.formatTime(r.arrivalMin))
		}
		// This proves that the file search finds records. Compacted topics are exempt, because a
		// compaction may rename files during the search.
		if !onDisk[r] && !r.topic.Compact {
			return fmt.Errorf("%v is in no file", r)
		}
	}
	return nil
}

func checkExpiredRecordsDeleted(m *model, s *clusterSnapshot) error {
	for r := range s.readable {
		if r.truncated || !r.topic.deletedAt.IsZero() {
			return fmt.Errorf("%v is readable after its deletion", r)
		}
		if limit := m.exceededLimit(r, s.startedAt); limit != "" && s.cleanupDone {
			return fmt.Errorf("%v of %s outlives %s", r, m.formatTime(r.arrivalMax), limit)
		}
	}
	for _, f := range s.files {
		for _, r := range f.records {
			limit := ""
			switch {
			case strings.HasPrefix(f.dir, handlerGroup+".again"): // requeue topics are checked by finish
			case f.isInWaitTopic(): // see checkFinishedRecordsLeaveWaitTopics
			case strings.Contains(f.path, "/__journal.") && (!r.failedAt.IsZero() || r.seenInWaitTopic): // it may be there as a recent letter or copy
			case !strings.HasPrefix(f.dir, handlerGroup+".dead"):
				limit = m.exceededLimit(r, s.startedAt)
			case !r.deadLetterRemovedAt.IsZero() && s.startedAt.Sub(r.deadLetterRemovedAt) > day:
				limit = "the removal of its letter"
			}
			if limit != "" && s.cleanupDone {
				return fmt.Errorf("%v of %s outlives %s in %s of broker %d", r, m.formatTime(r.arrivalMax), limit, f.path, f.broker)
			}
		}
	}
	return nil
}

func checkDeadLettersRetained(m *model, s *clusterSnapshot) error {
	for _, r := range m.records {
		switch {
		case r.hasDeadLetter && len(s.deadLetters[r]) == 0:
			return fmt.Errorf("the letter of %v is gone", r)
		case r.hasDeadLetter && r.failedAt.IsZero():
			return fmt.Errorf("%v has a letter but never failed", r)
		}
	}
	return nil
}

// deadlinePassed reports whether the workers have had enough time to finish work that became due at the
// latest of the given times.
func (m *model) deadlinePassed(s *clusterSnapshot, due ...time.Time) bool {
	return !m.workersSince.IsZero() && s.startedAt.Sub(latest(m.workersSince, m.upSince, latest(due...))) > progressLimit
}

// awaitsDelivery reports whether the record has yet to be handled, become a dead letter or be
// reported as lost. The consumer of a compacted topic needs only the records that the topic must
// retain.
func (r *record) awaitsDelivery(now time.Time) bool {
	return r.outcome == sendAccepted && r.delivery == pending && !(r.topic.Compact && r.mayBeDeleted(now))
}

func checkDueRecordsFinished(m *model, s *clusterSnapshot) error {
	for _, r := range m.records {
		switch {
		case !r.awaitsDelivery(s.endedAt):
		case !r.requeued && !r.isWaiting() && !r.missingSince.IsZero():
			if m.deadlinePassed(s, r.missingSince, r.deadlineIfStored(), r.topic.blockedUntil) {
				return fmt.Errorf("%v was deleted before it was handled, and no log message reports it", r)
			}
		case m.deadlinePassed(s, r.deliveryDue, r.topic.blockedUntil):
			return fmt.Errorf("%v has been due since %s (sent back: %t)", r, m.formatTime(r.deliveryDue), r.requeued)
		}
	}
	return nil
}

func checkLagReachesZero(m *model, s *clusterSnapshot) error {
	for _, lag := range s.lags {
		if t := m.topics[lag.Topic]; t != nil && lag.Records != 0 && m.deadlinePassed(s, t.lastDeliveryDue, t.blockedUntil) {
			return fmt.Errorf("%s has no work left, but a lag of %d", lag.Topic, lag.Records)
		}
	}
	return nil
}

// checkFileCounts allows each directory a fixed number of files, plus a few for each segment that
// holds the service's records. The expiry rule bounds the number of such segments. The gap of a
// restore may take another segment, because one spans at most 2^31 offsets.
func checkFileCounts(m *model, s *clusterSnapshot) error {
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
		if t := r.topic; t.CompactAndDelete && !s.readable[r] && (s.startedAt.Sub(r.arrivalMax) <= t.retention()+t.retentionSlack() || m.keptAfterStop(r, s.startedAt)) {
			emptied[fmt.Sprint(t.Name, "-", r.partition)]++
		}
	}
	for dir, names := range files {
		partition, _, _ := strings.Cut(dir.name, "~") // the directory of a recreated topic may have a suffix
		if strings.HasPrefix(partition, tasks.Codec.Name+"-") {
			segments[dir] = taskSegments
		}
		if m.hasSmallStateSegments && slices.ContainsFunc(smallStateTopics, func(t samsa.TopicConfig) bool { return strings.HasPrefix(partition, t.Name+"-") }) {
			segments[dir] = smallStateSegments
		}
		if limit := fixed + perSegment*(segments[dir]+emptied[partition]+m.restores); len(names) > limit && s.cleanupDone {
			return fmt.Errorf("%q of broker %d has more than %d files: %v", dir.name, dir.broker, limit, names)
		}
	}
	return nil
}

// resourceUsage is the resource consumption of the test process.
type resourceUsage struct{ heap, goroutines, openFiles int }

func (sim *simulation) measureResources() (u resourceUsage) {
	synctest.Wait()
	runtime.GC()
	runtime.GC() // the second collection empties sync.Pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	u.heap, u.goroutines = int(stats.HeapAlloc)-sim.archiveSize(), runtime.NumGoroutine()
	for _, id := range sim.cluster.Brokers() {
		u.openFiles += len(sim.cluster.Disk(id).Handles())
	}
	return u
}

// syncReserves makes the fake disks forget the sectors that a broker has truncated from its reserve. They keep
// those in memory for a power failure, because a broker does not sync that truncation.
func (sim *simulation) syncReserves() {
	for _, id := range sim.cluster.Brokers() {
		f, err := sim.cluster.Disk(id).Open(filepath.Join("samsa", "reserve"))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		sim.must(err)
		sim.must(errors.Join(f.Sync(), f.Close()))
	}
}

// checkResources compares the resource usage of the long-running service with that of a restarted
// one on the same data. Both measurements include the model and the fake disks, so the difference
// is the growth caused by uptime alone.
func (sim *simulation) checkResources() {
	sim.syncReserves()
	aged := sim.measureResources()
	sim.stopRemote()
	sim.shutDown()
	sim.startService()
	sim.startWorkers()
	sim.sleep(cleanupLimit)
	sim.checkInvariants()
	sim.syncReserves()
	fresh := sim.measureResources()
	sim.logEvent("resources: %+v before the restart, %+v after it", aged, fresh)
	// The allowances cover bounded caches and brokers that have different roles after the restart.
	withinAllowance := aged.heap-fresh.heap <= 1300<<10 &&
		aged.goroutines-fresh.goroutines <= 15*sim.brokers &&
		aged.openFiles-fresh.openFiles <= 20*sim.brokers
	sim.require(withinAllowance, "resources", "the service uses %+v, but only %+v after a restart", aged, fresh)
}

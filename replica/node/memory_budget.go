package node

import (
	"math"
	"time"

	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// When an in-memory broker is nearly full, it first reclaims the records that retention and
// compaction allow it to drop. If that is not enough, it evicts the oldest records of topics that
// have the default size limit, up to the first one that a handler needs. If nothing can be evicted, it
// rejects records like a broker with a full disk.

const (
	// After an attempt that has found nothing to evict, the next waits for ten times its duration, within these
	// limits. A handler that keeps up commits within milliseconds, and sends wait meanwhile.
	evictionBackoff    = 5 * time.Millisecond
	maxEvictionBackoff = 100 * time.Millisecond

	evictionWarningInterval = time.Minute // minimum time between warnings
)

// evictionState is the state with which an in-memory broker frees memory.
type evictionState struct {
	maxSegmentBytes int64 // limits the segment size, because only whole segments are evicted

	lock    chan struct{} // semaphore: guards the fields below; producers wait for it while one of them evicts
	retryAt time.Time     // see evictionBackoff
	warning loglimit.Limiter
}

// memorySegmentBytes returns the largest segment of an in-memory broker. It ends with one of the pages in which
// [log.MemFS] allocates, or up to half of the memory would hold no records.
func memorySegmentBytes(budget int64) int64 {
	const pageBytes = 256 << 10
	bytes := max(budget/64, 64<<10)
	if bytes > pageBytes {
		bytes -= bytes % pageBytes
	}
	return bytes
}

// storageBudget returns how many bytes a broker may store, or math.MaxInt64 if only its disk limits that.
func storageBudget(cfg *Config) int64 {
	if disk, ok := cfg.FS.(log.Roomer); ok && cfg.InMemory {
		if free, err := disk.Room(cfg.Dir); err == nil { // the file system is still empty
			return free
		}
	}
	if cfg.DiskLimit > 0 {
		return cfg.DiskLimit
	}
	return math.MaxInt64
}

// evictRecordsIfMemoryFull deletes old records if an in-memory broker is nearly full. The caller
// must not own any replica.
func (n *Node) evictRecordsIfMemoryFull() {
	if n.cfg.InMemory && n.diskSpace.Shortage() > 0 {
		n.newLogMaintainer().evictRecords()
	}
}

// evictRecords ends the shortage of an in-memory broker, as far as it can.
func (j *logMaintainer) evictRecords() {
	s := j.eviction
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	began := time.Now()
	if j.diskSpace.Shortage() > 0 { // another producer may have freed memory
		if began.Before(s.retryAt) {
			return
		}
		// Waiting until a tenth of a log is new bounds the work of compaction per appended byte.
		j.reclaimObsoleteRecords(0.1)
	}
	held := newHoldRound(evictionBackoff)
	if bytes := j.diskSpace.Shortage(); bytes > 0 {
		deleted := j.deleteOldestSegments(bytes, held)
		now := time.Now()
		if !deleted {
			s.retryAt = now.Add(min(max(evictionBackoff, 10*now.Sub(began)), maxEvictionBackoff))
		} else if s.warning.Allow(evictionWarningInterval) {
			j.logger.Warn("memory filled up; oldest records deleted", "broker", j.self, "bytes", bytes)
		}
	}
	if len(held.found) > 0 && j.diskSpace.Shortage() > 0 {
		j.holds.eviction.Store(&held.found)
	} else {
		j.holds.eviction.Store(nil)
	}
}

// deleteOldestSegments tries to free the given bytes, and reports whether it has deleted any.
func (j *logMaintainer) deleteOldestSegments(bytes int64, held *holdRound) (deleted bool) {
	var replicas []*Replica
	var bounds []local.Bound
	var logs []*log.Log
	var upTo []log.Offset
	for _, r := range j.allReplicas() {
		topic, ok := j.TopicByID(r.ID.Topic)
		if !ok || !topic.Config.HasDefaultSize() || !r.Role().Leads || r.Restoring() || r.Unusable.Load() {
			continue
		}
		replicas = append(replicas, r)
		bounds = append(bounds, held.boundsFor(r, topic.Config).Size)
		logs = append(logs, r.Log)
		upTo = append(upTo, r.StableOffset())
	}
	limit := func(i int, offset log.Offset) log.Offset {
		if bounds[i] == nil || offset <= logs[i].Start() {
			return offset
		}
		return bounds[i](offset)
	}
	// One poll of the groups clears the oldest records for many evictions, but never the newest ones.
	// So the whole logs are checked only if a handler needs some of the oldest.
	oldest := log.Oldest(logs, upTo, bytes)
	isNeeded := false
	for i, old := range oldest {
		isNeeded = isNeeded || limit(i, old.Below) < old.Below
	}
	if isNeeded {
		for i := range upTo {
			upTo[i] = limit(i, upTo[i])
		}
		oldest = log.Oldest(logs, upTo, bytes)
	}
	for i, old := range oldest {
		if r := replicas[i]; old.Below > r.Log.Start() && (!old.Roll || r.rollSegment()) {
			deleted = r.Trim(old.Below) == nil || deleted // Trim reports its own errors
		}
	}
	return deleted
}

// reclaimObsoleteRecords frees obsolete records without waiting for their segments to fill up or
// age. It compacts the logs in which more than the fraction minDirty of the bytes is new.
func (j *logMaintainer) reclaimObsoleteRecords(minDirty float64) {
	held := newHoldRound(evictionBackoff)
	j.forEachReplica(func(r *Replica, topic partition.TopicConfig) {
		var active log.SegmentInfo
		if segments := r.Log.Segments(); len(segments) > 0 {
			active = segments[len(segments)-1]
		}
		if dirty, total := uncompactedBytes(r.Log); topic.Compact && float64(dirty) > minDirty*float64(total) {
			j.compactLog(r, true)
		}
		if limit := retention.PolicyOf(topic).MaxBytes; limit > 0 && active.Size >= limit {
			r.Log.RollOnNextAppend(active.Base)
		}
		if r.Role().Leads {
			r.Retain(time.Now(), topic, held.boundsFor(r, topic))
		}
	})
}

// checkMemoryForCommit limits the offsets topic of an in-memory broker. It has a limit of its own, because
// the pages of files can use up the space that is kept free. Without a commit, no record could be evicted.
func (r *Replica) checkMemoryForCommit(b log.Batch) error {
	memory, ok := r.env.cfg.FS.(log.Roomer)
	if !ok || !r.env.cfg.InMemory || b.Control() {
		return nil
	}
	kept := r.env.keptFreeBytes
	free, err := memory.Room(r.env.cfg.Dir)
	if isShort := err == nil && free < kept; !isShort {
		return nil
	}
	if dirty, _ := uncompactedBytes(r.Log); dirty < kept/4 {
		return nil
	}
	return &log.FullError{Dir: r.env.cfg.Dir, Room: free, Reserve: kept}
}

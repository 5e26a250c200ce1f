package node

import (
	"math"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// Before a broker in memory is full, it reclaims the records that no topic has to keep. If that is
// not enough, it deletes the oldest records of topics that have the default size. If nothing can be
// deleted, it refuses records like a broker with a full disk.

const (
	spillAgain = 100 * time.Millisecond // after an attempt that has found nothing to delete
	spillTold  = time.Minute            // from one warning to the next
)

// A spill is how a broker in memory makes room.
type spill struct {
	segment int64 // the size of a segment, at most: segments are deleted as a whole

	mu     sync.Mutex // guards all below; producers wait for it while one of them makes room
	vain   time.Time  // when there was nothing to delete
	warned time.Time
}

// memoryBudget returns how many bytes a broker in memory may keep. For any other broker it is
// math.MaxInt64.
func memoryBudget(cfg *Config) int64 {
	if disk, ok := cfg.FS.(log.Roomer); ok && cfg.InMemory {
		if room, err := disk.Room(cfg.Dir); err == nil { // it is empty still
			return room
		}
	}
	return math.MaxInt64
}

// makeRoom deletes old records if the memory is nearly full. The caller owns no replica.
func (n *Node) makeRoom() {
	if !n.cfg.InMemory || n.space.Shortage() == 0 {
		return
	}
	s := &n.spill
	s.mu.Lock()
	defer s.mu.Unlock()
	bytes := n.space.Shortage() // another producer may have made room
	if bytes == 0 || time.Since(s.vain) < spillAgain {
		return
	}
	// Waiting until a tenth of a log is new bounds the work of compaction per appended byte.
	n.janitor().reclaim(0.1)
	if bytes = n.space.Shortage(); bytes == 0 {
		return
	}
	var replicas []*Replica
	var logs []*log.Log
	var upTo []log.Offset
	for _, r := range n.hosted() {
		topic, ok := n.TopicByID(r.ID.Topic)
		if ok && topic.Config.HasDefaultSize() && r.Role().Leads && !r.Lost.Load() {
			replicas, logs, upTo = append(replicas, r), append(logs, r.Log), append(upTo, r.HighWatermark())
		}
	}
	deleted := false
	for i, old := range log.Oldest(logs, upTo, bytes) {
		if r := replicas[i]; old.Below > r.Log.Start() && (!old.Roll || r.roll()) {
			deleted = r.Trim(old.Below) == nil || deleted // an error was reported
		}
	}
	now := time.Now()
	if !deleted {
		s.vain = now
	} else if now.Sub(s.warned) >= spillTold {
		s.warned = now
		n.logger.Warn("memory filled up; oldest records deleted", "broker", n.self, "bytes", bytes)
	}
}

// reclaim frees obsolete records without waiting for their segments to fill up or age. It compacts
// the logs in which more than the fraction minDirty of the bytes is new.
func (j *janitor) reclaim(minDirty float64) {
	j.eachReplica(func(r *Replica, topic partition.TopicConfig) {
		var active log.SegmentInfo
		var dirty, total int64
		for _, s := range r.Log.Segments() {
			if s.Base <= r.Log.CompactedBelow() {
				dirty = 0 // all earlier segments are compacted
			}
			active, dirty, total = s, dirty+s.Size, total+s.Size
		}
		if topic.Compact && float64(dirty) > minDirty*float64(total) {
			j.compact(r, true)
		}
		if limit := retention.PolicyOf(topic).Bytes; limit > 0 && active.Size >= limit {
			r.Log.CloseSegment(active.Base)
		}
		if r.Role().Leads {
			r.Retain(time.Now(), topic)
		}
	})
}

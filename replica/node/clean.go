package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/retention"
)

const (
	// cleanPace is how often a broker checkpoints its logs.
	cleanPace = 30 * time.Second
	// firstCleanup is the delay before the first retention and compaction, which is short so
	// that short-lived programs clean up too.
	firstCleanup = time.Second
	// cleanRate bounds what compactions read and write in a second, all partitions of a
	// broker together, so that producers keep most of the disk.
	cleanRate = 32 << 20
	// producerAge is how long a log remembers a producer that sends nothing. A producer that
	// sends again after that takes another id.
	producerAge = 24 * time.Hour
)

// A janitor goes through the replicas of a broker, one after another. It removes and compacts
// records, and looks for what the disk has lost.
type janitor struct {
	*common
	hosted func() []*Replica // the replicas that there are now, in order
	space  *log.Space
}

// runCheckpoints makes the flushed ends and the arrival times of all logs durable.
func (j *janitor) runCheckpoints() {
	j.every(cleanPace, cleanPace, func() {
		j.eachReplica(func(r *Replica, _ partition.TopicConfig) {
			if err := r.Log.Checkpoint(); err != nil {
				r.report("checkpoint", err)
			}
			r.Log.ExpireProducers(time.Now(), producerAge)
			if err := r.saveArrivals(false); err != nil {
				r.report("arrivals", err)
			}
		})
	})
}

// saveArrivals writes the replica's arrival times. It returns only the error of a failed sync: after
// any other, such as a full disk, the write is retried later, and records are at worst kept longer.
func (r *Replica) saveArrivals(closing bool) error {
	if r.shared.cfg.InMemory {
		return nil
	}
	r.saving <- struct{}{}
	defer func() { <-r.saving }()
	if r.Lost.Load() {
		return nil
	}
	if err := r.SaveArrivals(time.Now(), closing); errors.Is(err, log.ErrFailed) {
		return err
	}
	return nil
}

// runRetention closes old segments and removes expired ones. Leaders decide where a log starts, and
// followers adopt that offset.
func (j *janitor) runRetention() {
	j.every(firstCleanup, retention.Interval, func() {
		diskLow := sync.OnceValue(func() bool { return j.space.Shortage() > 0 })
		j.eachReplica(func(r *Replica, topic partition.TopicConfig) {
			now := time.Now()
			r.TrackArrivals(now)
			if !r.Role().Leads {
				return
			}
			r.Retain(now, topic)
			if _, ok := r.UpgradeGrace(now); ok && diskLow() && r.ShortenGrace(now, topic) {
				j.logger.Warn("disk nearly full; expired records from before the upgrade deleted", "partition", r.name(), "below", r.Log.Start())
			}
		})
	})
}

// runCompactor compacts. One partition may take hours, so it has its own goroutine.
func (j *janitor) runCompactor() {
	j.every(firstCleanup, retention.Interval, func() {
		if j.cfg.InMemory && j.space.Shortage() > 0 {
			j.reclaim(0) // a broker that only follows gets no produce requests, which would do this
		}
		j.eachReplica(func(r *Replica, topic partition.TopicConfig) {
			if topic.Compact {
				j.compact(r, false)
			}
		})
	})
}

// every calls do after a delay and then at each interval, until the node stops.
func (j *janitor) every(delay, interval time.Duration, do func()) {
	if !rest(j.ctx, delay) {
		return
	}
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		do()
		select {
		case <-j.ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// eachReplica calls visit for each replica in service, with its topic's current configuration.
func (j *janitor) eachReplica(visit func(*Replica, partition.TopicConfig)) {
	for _, r := range j.hosted() {
		if j.ctx.Err() != nil {
			return
		}
		if topic, ok := j.TopicByID(r.ID.Topic); ok && !r.Lost.Load() {
			visit(r, topic.Config)
		}
	}
}

// compact leaves of each key of a partition the newest record. Each replica does so for
// itself, below the high watermark that it knows. With force it includes all new records.
func (j *janitor) compact(r *Replica, force bool) {
	select {
	case r.tidying <- struct{}{}:
		defer func() { <-r.tidying }()
	case <-r.ctx.Done():
		return
	}
	cfg := r.PrepareCompaction(time.Now(), force)
	cfg.UseReserve = j.cfg.InMemory
	if !j.cfg.InMemory { // in memory there is no disk to share, and producers may be waiting
		cfg.Throttle = func(ctx context.Context, bytes int) error { return j.throttle(ctx, bytes, cleanRate) }
	}
	for {
		done, err := r.Log.Compact(r.ctx, time.Now(), cfg)
		if done.Ran {
			j.logger.Debug("log compacted", "partition", r.name(), "below", done.CleanTo, "records", done.RecordsIn, "left", done.RecordsOut)
			r.TakenOut(0)
		}
		switch {
		case err != nil:
			r.report("compaction", err)
			return
		case !done.Ran || !done.More:
			return
		}
	}
}

// report tells of an error of the disk that keeps records from being removed. One
// that ended the log ends the node; others pass, and it is tried again.
func (r *Replica) report(what string, err error) {
	switch {
	case errors.Is(err, log.ErrFailed):
		r.shared.failStorage(err)
	case errors.Is(err, log.ErrClosed), errors.Is(err, log.ErrOutOfRange), errors.Is(err, context.Canceled):
		// The broker stops, or the log was cut meanwhile.
	default:
		if errors.Is(err, log.ErrCorrupt) {
			r.ail(err)
		}
		r.shared.logger.Warn("log cleanup failed; expired records kept", "partition", r.name(), "step", what, "error", err)
	}
}

// roll has the replica's owner begin a new segment, because the owner is the log's only writer.
// It waits for that, and returns false if there is no new segment.
func (r *Replica) roll() bool {
	rolled := make(chan error, 1)
	r.do(ownedOp(func(time.Time) {
		if r.Lost.Load() {
			rolled <- log.ErrClosed
			return
		}
		rolled <- r.Log.Roll()
	}))
	var err error
	select {
	case err = <-rolled:
	case <-r.shared.ctx.Done():
		return false // its owner may never come to it
	}
	if err != nil {
		r.report("roll", err)
	}
	return err == nil
}

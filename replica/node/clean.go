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
	// finishTimeout bounds how long [Node.FinishCleanup] delays a stop.
	finishTimeout = 2 * time.Second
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
	first  *firstRound
}

// firstRound tracks the first retention and compaction of a process.
type firstRound struct {
	hurry               context.Context // once it has ended, the round starts at once and is not throttled
	expedite            context.CancelFunc
	retained, compacted chan struct{} // closed when that half of the round is complete
}

func newFirstRound() *firstRound {
	f := &firstRound{retained: make(chan struct{}), compacted: make(chan struct{})}
	f.hurry, f.expedite = context.WithCancel(context.Background())
	return f
}

// FinishCleanup completes the first round of retention and compaction before a stop. Without it, a
// program that always runs for a moment, such as a command or a cron job, would never delete a record.
// It does nothing in a cluster of several brokers, where the handover must not be delayed.
func (n *Node) FinishCleanup(ctx context.Context) {
	n.mu.RLock()
	alone := len(n.table.Brokers()) == 1
	n.mu.RUnlock()
	if !alone || n.cfg.InMemory || n.ctx.Err() != nil {
		return
	}
	n.warnShortRun()
	n.first.expedite()
	timeout := time.NewTimer(finishTimeout)
	defer timeout.Stop()
	for _, done := range []chan struct{}{n.first.retained, n.first.compacted} {
		select {
		case <-done:
		case <-n.ctx.Done():
		case <-ctx.Done():
		case <-timeout.C:
			n.logger.Warn("broker stopped before its first cleanup was complete; obsolete records kept", "broker", n.self,
				"remedy", "if this repeats, keep the program running longer")
			return
		}
	}
}

// runCheckpoints makes the flushed ends and the arrival times of all logs durable.
func (j *janitor) runCheckpoints() {
	if !rest(j.ctx, cleanPace) {
		return
	}
	j.every(cleanPace, func() {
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
	j.cleanups(j.first.retained, func() {
		diskLow := sync.OnceValue(func() bool { return j.space.Shortage() > 0 })
		j.eachReplica(func(r *Replica, topic partition.TopicConfig) {
			now := time.Now()
			r.TrackArrivals(now)
			if r.ArrivalsRecovered() {
				if err := r.saveArrivals(false); err != nil {
					r.report("arrivals", err)
				}
			}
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
	j.cleanups(j.first.compacted, func() {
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

// cleanups calls do for each round of cleanup, and closes first after the first one.
func (j *janitor) cleanups(first chan struct{}, do func()) {
	delay := time.NewTimer(firstCleanup)
	defer delay.Stop()
	select {
	case <-delay.C:
	case <-j.first.hurry.Done():
	case <-j.ctx.Done():
		return
	}
	completed := sync.OnceFunc(func() { close(first) })
	j.every(retention.Interval, func() {
		do()
		completed()
	})
}

// every calls do now and then at each interval, until the node stops.
func (j *janitor) every(interval time.Duration, do func()) {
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
		cfg.Throttle = func(ctx context.Context, bytes int) error {
			if j.first.hurry.Err() != nil {
				return ctx.Err()
			}
			return j.throttle(ctx, bytes, cleanRate)
		}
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

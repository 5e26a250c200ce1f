package handle

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/logread"
)

const (
	// mirrorRefreshInterval keeps the mirror of an idle log valid if its leader does not report removed tombstones.
	mirrorRefreshInterval = replayTimeout / 3
	// mirrorRefusalDelay follows a failure that is likely to last.
	mirrorRefusalDelay = time.Hour
	// ownerCheckInterval is how often a member that delays its joining checks that others handle the partitions.
	ownerCheckInterval = 500 * time.Millisecond
)

// A waitLogStandby follows the group's wait logs that the member does not own, so that a takeover reads only their
// latest entries. It writes nothing, and logs no failure, because that only slows a takeover down.
type waitLogStandby struct {
	*member
	mu         *monitor
	partitions partitionMap
	share      memoryShare
	jobBudget  *backlog.Budget // the mirrors get what the indexes leave of it
	maxJobs    int             // of jobBudget, with ample memory
	loaded     chan struct{}   // closed once each log has been read, or one has failed

	// The monitor guards these.
	logs      map[partition.ID]*standbyLog
	reading   *standbyLog        // nil unless run is reading one
	interrupt context.CancelFunc // ends run's current read or wait
	outdated  bool               // logs may lack one, or have a deleted one
	stopped   bool
}

// A standbyLog is a followed log with its schedule. While it is being read, only the reader may use it.
type standbyLog struct {
	followedLog
	readAt time.Time // zero means when it gets a record
	failed bool      // its records do not advance readAt
}

func newWaitLogStandby(m *member, mu *monitor, partitions partitionMap, share memoryShare, jobBudget *backlog.Budget) *waitLogStandby {
	return &waitLogStandby{
		member: m, mu: mu, partitions: partitions, share: share, jobBudget: jobBudget, maxJobs: jobBudget.MaxJobs,
		loaded: make(chan struct{}), logs: make(map[partition.ID]*standbyLog), interrupt: func() {},
	}
}

// wake makes run look for logs to follow. The caller must hold the monitor.
func (b *waitLogStandby) wake() {
	b.outdated = true
	if b.reading == nil {
		b.interrupt()
	}
}

// stop makes run return.
func (b *waitLogStandby) stop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = true
	b.interrupt()
}

// take ends the following of a log, and returns its mirror, or nil if there is none.
func (b *waitLogStandby) take(id partition.ID) *followedLog {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.logs[id]
	if l == nil {
		return nil
	}
	delete(b.logs, id)
	if b.reading == l || b.reading == nil {
		b.interrupt()
	}
	if b.mu.await(followTimeout, func() bool { return b.reading != l }); b.reading == l {
		return nil
	}
	return &l.followedLog
}

// awaitLoaded returns once the logs have been read. It delays the joining of the group, which would stop some
// partitions for that time. It does not wait if they stand still anyway.
func (b *waitLogStandby) awaitLoaded() {
	for b.cfg.Consumer.InstanceID == "" { // the partitions of a static member wait for it
		select {
		case <-time.After(ownerCheckInterval):
			if b.othersOwnPartitions() {
				continue
			}
		case <-b.loaded:
		case <-b.readCtx.Done():
		}
		return
	}
}

func (b *waitLogStandby) othersOwnPartitions() bool {
	info, err := b.client.Group(b.cfg.Group).Info(b.readCtx)
	return err == nil && slices.ContainsFunc(info.Members, func(m samsa.MemberInfo) bool { return len(m.Assigned) > 0 })
}

// run follows the logs until it is stopped.
func (b *waitLogStandby) run() {
	markLoaded := sync.OnceFunc(func() { close(b.loaded) })
	defer markLoaded()
	b.mu.Lock()
	defer b.mu.Unlock()
	var metadataChanged <-chan struct{}
	for !b.stopped && b.readCtx.Err() == nil {
		if _, current := unexported.Router(b.client).View.Changed(); current != metadataChanged || b.outdated {
			metadataChanged, b.outdated = current, false
			b.updateLogs()
		}
		free := b.freeJobs()
		for id, l := range maps.Clone(b.logs) {
			if b.stopped || b.logs[id] != l || l.readAt.IsZero() || time.Now().Before(l.readAt) {
				continue
			}
			free += l.mirror.Len()
			if b.read(l, max(free, 0)) != nil {
				markLoaded()
			}
			free -= l.mirror.Len()
		}
		markLoaded()
		b.awaitWork(metadataChanged)
	}
}

// freeJobs returns the number of jobs that fit beside the indexes and the mirrors. The caller must hold the monitor.
func (b *waitLogStandby) freeJobs() int {
	free := b.share.of(b.maxJobs) - b.jobBudget.Used()
	for _, l := range b.logs {
		free -= l.mirror.Len()
	}
	return free
}

// updateLogs adds the logs that the member does not own, and removes deleted ones. The log of a newly assigned
// partition stays until it is taken. The caller must hold the monitor.
func (b *waitLogStandby) updateLogs() {
	router := unexported.Router(b.client)
	maps.DeleteFunc(b.logs, func(id partition.ID, _ *standbyLog) bool {
		_, exists := router.View.TopicByID(id.Topic)
		return !exists
	})
	own, _ := topics.WaitTopicGroup(topics.WaitTopic(b.cfg.Group, "")) // a long name is shortened
	for _, t := range router.View.Topics() {
		if group, ok := topics.WaitTopicGroup(t.Config.Name); !ok || group != own {
			continue
		}
		owned := b.ownedPartitions(t.Config.Name)
		for p := range partition.PartitionID(len(t.Partitions)) {
			if id := (partition.ID{Topic: t.ID, Partition: p}); b.logs[id] == nil && !owned[p] {
				tail := &logread.Tail{Router: router, Topic: t.Config.Name, ID: id}
				b.logs[id] = &standbyLog{tail: tail, readAt: time.Now()}
			}
		}
	}
}

// ownedPartitions returns the partitions of a wait topic whose sources the member owns.
func (b *waitLogStandby) ownedPartitions(waitTopic string) map[partition.PartitionID]bool {
	owned, isSource := make(map[partition.PartitionID]bool), make(map[string]bool)
	for tp := range b.partitions {
		if _, known := isSource[tp.Topic]; !known {
			isSource[tp.Topic] = topics.WaitTopic(b.cfg.Group, tp.Topic) == waitTopic
		}
		if isSource[tp.Topic] {
			owned[tp.Partition] = true
		}
	}
	return owned
}

// read updates a mirror, and plans its next update. It releases the monitor meanwhile.
func (b *waitLogStandby) read(l *standbyLog, maxJobs int) error {
	ctx, cancel := context.WithCancel(b.readCtx)
	defer cancel()
	b.reading, b.interrupt = l, cancel
	b.mu.Unlock()
	err := l.catchUp(ctx, maxJobs)
	b.mu.Lock()
	b.reading = nil
	b.mu.notify()

	l.failed = err != nil
	switch now := time.Now(); {
	case errors.Is(err, errMirrorTooLarge), isRefusal(err):
		l.readAt = now.Add(mirrorRefusalDelay)
	case err != nil:
		l.readAt = now.Add(followTimeout)
	case l.mirror.Len() > 0:
		l.readAt = now.Add(mirrorRefreshInterval)
	default:
		l.readAt = time.Time{}
	}
	return err
}

// awaitWork waits until a log may be due, or there may be another one. It releases the monitor meanwhile.
func (b *waitLogStandby) awaitWork(metadataChanged <-chan struct{}) {
	var positions []logread.Position
	var deadline time.Time
	for _, l := range b.logs {
		if deadline = times.Earlier(deadline, l.readAt); !l.failed {
			positions = append(positions, l.tail.Position())
		}
	}
	if b.stopped || b.outdated || !deadline.IsZero() && !time.Now().Before(deadline) {
		return
	}
	ctx, cancel := context.WithCancel(b.readCtx)
	defer cancel()
	if !deadline.IsZero() {
		defer time.AfterFunc(time.Until(deadline), cancel).Stop()
	}
	b.interrupt = cancel
	b.mu.Unlock()
	changed := logread.AwaitRecords(ctx, unexported.Router(b.client), positions, metadataChanged)
	b.mu.Lock()
	for _, id := range changed {
		if l := b.logs[id]; l != nil {
			l.readAt = time.Now()
		}
	}
}

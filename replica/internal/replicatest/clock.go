package replicatest

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wallclock"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// A timekeeper maintains the timeline of one process, as that of package node does. Its methods take the
// simulator's time as the running time, and the skewed time of the broker as the wall clock.
type timekeeper struct {
	timeline retention.Timeline
	syncedAt time.Time
}

// startTimeline continues the timeline that the broker's previous process has saved, if there is one.
func (p *brokerProcess) startTimeline() {
	now := p.w.clock()
	wall := now.Add(p.broker.clockSkew)
	p.timekeeper = timekeeper{timeline: retention.NewTimeline(wall), syncedAt: now}
	if saved := p.broker.savedTimeline; saved != nil {
		p.timekeeper.timeline = *saved
		p.timekeeper.timeline.Resume(wall)
	}
}

// syncTimeline notices a step of the wall clock, and saves the timeline. It precedes each round of cleanup.
func (p *brokerProcess) syncTimeline() {
	now := p.w.clock()
	k := &p.timekeeper
	k.timeline.Advance(now.Sub(k.syncedAt), now.Add(p.broker.clockSkew))
	k.syncedAt = now
	p.broker.savedTimeline = new(k.timeline)
}

// WallClock returns nil, so a leader validates timestamps by the simulator's time, and then by its timeline.
func (h replicaCallbacks) WallClock() *wallclock.Clock { return nil }

func (h replicaCallbacks) Timeline(now time.Time) retention.Timeline {
	k := &h.c.p.timekeeper
	t := k.timeline
	t.Reading = t.Add(now.Sub(k.syncedAt))
	return t
}

func (h replicaCallbacks) ObserveStorageTime(now, stored time.Time) {
	k := &h.c.p.timekeeper
	k.timeline.Observe(stored.Add(k.syncedAt.Sub(now)))
}

func (h replicaCallbacks) ExportStorageTimes(a *replica.FetchAnswer) {
	t := h.Timeline(h.c.now())
	a.FirstRecordStoredAt = t.Export(a.FirstRecordStoredAt)
	a.LastRecordStoredAt = t.Export(a.LastRecordStoredAt)
	a.LeaderTime = t.Wall.UnixMilli()
}

// KeepUnread keeps nothing, because the simulator has no groups.
func (h replicaCallbacks) KeepUnread(_, to log.Offset) log.Offset { return to }

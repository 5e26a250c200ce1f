package node

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/storedtime"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/base/wallclock"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/retention"
)

const (
	// A round of cleanup compares the brokers' clocks if the last comparison is older than this. The second
	// interval applies while this broker is outvoted.
	clockPollInterval         = time.Hour
	outvotedClockPollInterval = time.Minute
	// runningTimeSaveInterval bounds the running time that a crash loses while the clock is behind.
	runningTimeSaveInterval = time.Hour
)

// A timekeeper feeds the broker's [retention.Timeline] with the wall clock, as the majority of the brokers
// sees it, and saves it. It is safe for concurrent use.
type timekeeper struct {
	node      *sharedNodeState
	clock     *wallclock.Clock
	startedAt time.Time
	found     *retention.Timeline // at the start; nil for a new directory

	syncLock          chan struct{} // semaphore: held by sync; guards the fields below
	polledAt, savedAt time.Time

	mu        sync.Mutex // guards the fields below
	timeline  retention.Timeline
	syncedAt  time.Time // the instant that timeline describes
	verified  bool      // the clock has been compared with the other brokers' since the start
	steppedAt time.Time // when the machine's clock was last found to have stepped, or to be wrong
}

func newTimekeeper(n *sharedNodeState, clock *wallclock.Clock, newDirectory bool) *timekeeper {
	k := &timekeeper{node: n, clock: clock, startedAt: time.Now(), syncLock: make(chan struct{}, 1)}
	k.clock.OnStep(n.tickers.requestLogMaintenance)
	if !newDirectory {
		k.found = new(retention.Timeline)
		payload, err := log.ReadFile(n.cfg.FS, k.path(), retention.TimelineMagic, retention.TimelineVersion)
		if err == nil {
			*k.found, err = retention.DecodeTimeline(payload)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			n.logger.Warn("cannot read the time of the last stop", "broker", n.self, "error", err)
		}
	}
	k.start(k.clock.Machine(k.startedAt))
	k.clock.SetAgreed(k.agreed)
	return k
}

func (k *timekeeper) path() string { return filepath.Join(k.node.cfg.Dir, retention.TimelineFile) }

// start resets the timeline to the start of the process, at the time wall.
func (k *timekeeper) start(wall time.Time) {
	k.timeline, k.syncedAt = retention.NewTimeline(wall), k.startedAt
	if k.found != nil {
		k.timeline = *k.found
		k.timeline.Resume(wall)
		if !k.found.Wall.IsZero() && wall.Sub(k.found.Wall).Abs() > storedtime.MaxPlausibleStop {
			k.steppedAt = k.startedAt
		}
	}
}

// read returns the timeline at now, without any jump that sync has yet to verify.
func (k *timekeeper) read(now time.Time) retention.Timeline {
	k.mu.Lock()
	defer k.mu.Unlock()
	t := k.timeline
	if !k.verified && k.found != nil && differ(t.Wall, k.found.Wall) {
		if t.Unverified = true; k.found.Trusted.Before(t.Trusted) {
			t.Trusted = k.found.Trusted
		}
	}
	t.Reading = t.Add(now.Sub(k.syncedAt))
	t.Unverified = t.Unverified || differ(t.Wall, k.clock.Corrected(now))
	return t
}

// agreed implements [wallclock.Clock.Agreed].
func (k *timekeeper) agreed(now time.Time) (_ time.Time, known bool) {
	const longStop = time.Hour // an ordinary restart does not wait for the first poll
	if len(k.node.Brokers()) == 1 {
		return k.clock.Machine(now), true
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	wall, expected := k.clock.Corrected(now), k.timeline.Wall.Add(now.Sub(k.syncedAt))
	known = k.verified || k.found == nil || expected.Sub(k.found.Wall).Abs() < longStop
	if !known || differ(expected, wall) {
		k.node.tickers.retention.Request()
		return expected, known
	}
	return wall, true
}

func differ(a, b time.Time) bool { return a.Sub(b).Abs() > retention.ClockTolerance }

func (k *timekeeper) observe(now, stored time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	wasBehind := k.timeline.Behind()
	if k.timeline.Observe(stored.Add(k.syncedAt.Sub(now))); !wasBehind {
		k.warnIfBehind()
	}
}

// steppedWithin reports whether the machine's clock may have stepped in the last d of running time.
func (k *timekeeper) steppedWithin(now time.Time, d time.Duration) (until time.Time, stepped bool) {
	if k.read(now).Unverified {
		k.node.tickers.retention.Request()
		return now, true
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.steppedAt.Add(d), now.Before(k.steppedAt.Add(d))
}

// sync brings the timeline up to date. It precedes each round of cleanup.
func (k *timekeeper) sync() {
	k.syncLock <- struct{}{}
	defer func() { <-k.syncLock }()
	interval := clockPollInterval
	if k.clock.Correction() != 0 {
		interval = outvotedClockPollInterval
	}
	var peers []time.Duration
	now := time.Now()
	if unverified := k.read(now).Unverified; unverified || now.Sub(k.polledAt) >= interval {
		var ok bool
		if peers, ok = k.pollPeers(); ok {
			k.polledAt = now
		} else if unverified || k.polledAt.IsZero() {
			return // the other brokers may yet outvote the clock
		}
	}
	if t, stepped := k.advance(peers); stepped || time.Since(k.savedAt) >= retention.TimelineSaveInterval {
		if err := k.save(t); err != nil {
			k.node.stopOnDiskFailure(err)
		}
	}
}

// pollPeers returns how far the clocks of the other brokers are ahead of the machine's. ok is false if
// others may be running, but none has responded.
func (k *timekeeper) pollPeers() (ahead []time.Duration, ok bool) {
	n := k.node
	ctx, cancel := context.WithTimeout(n.ctx, n.callTimeout())
	defer cancel()
	var calls sync.WaitGroup
	var mu sync.Mutex
	self, known := n.Broker(n.self)
	alone := known && self.Epoch == n.Epoch() // otherwise the metadata may be out of date
	for _, b := range n.Brokers() {
		if b.ID == n.self {
			continue
		}
		alone = alone && b.Fenced
		calls.Go(func() {
			got, err := n.callBroker(ctx, b.ID, Message{Kind: KindPing})
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			ok = true
			if resp, err := wire.Decode[pingResponse](got.Head); err == nil && resp.hasClock {
				ahead = append(ahead, time.UnixMilli(resp.clockMs).Sub(k.clock.Machine(time.Now())))
			}
		})
	}
	calls.Wait()
	return ahead, ok || alone
}

// advance applies the result of pollPeers, if any, and moves the timeline to the present.
func (k *timekeeper) advance(peers []time.Duration) (_ retention.Timeline, stepped bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	corrected := k.correct(now, peers)
	if !k.verified {
		if k.verified = true; corrected {
			k.start(k.clock.Corrected(now).Add(k.startedAt.Sub(now)))
		}
		if k.found != nil && k.found.Wall.Sub(k.timeline.Wall) > retention.ClockTolerance {
			k.warnIfBehind()
		} else if k.found != nil && k.timeline.Wall.Sub(k.timeline.Trusted) > k.found.Wall.Sub(k.found.Trusted)+retention.ClockTolerance {
			k.warnIfDistrusted()
		}
	}
	step := k.timeline.Advance(now.Sub(k.syncedAt), k.clock.Corrected(now))
	if k.syncedAt = now; step != 0 || corrected {
		k.steppedAt = now
		k.node.tickers.requestLogMaintenance() // the deadlines have moved
	}
	if step < 0 {
		k.warnIfBehind()
	} else if step > 0 {
		k.warnIfDistrusted()
	}
	return k.timeline, step != 0
}

// correct sets the clock's correction, and reports whether that has changed. The caller must hold k.mu.
func (k *timekeeper) correct(now time.Time, peers []time.Duration) bool {
	previous, expected := k.clock.Correction(), k.timeline.Wall
	if !k.verified && k.found != nil && !k.found.Wall.IsZero() {
		expected = k.found.Wall
	}
	if len(peers) == 0 {
		peers = []time.Duration{previous} // it lasts until the machine's clock is set
	}
	correction := retention.Correction(peers, expected.Add(now.Sub(k.syncedAt)).Sub(k.clock.Machine(now)))
	k.clock.SetCorrection(correction)
	changed := (correction - previous).Abs() > retention.ClockTolerance
	if changed && correction != 0 {
		k.node.logger.Warn("clock differs from the other brokers; using their time", "broker", k.node.self, "ahead", -correction.Round(time.Second))
	}
	return changed
}

// warnIfDistrusted requires k.mu.
func (k *timekeeper) warnIfDistrusted() {
	if t := &k.timeline; t.UntilTrusted() > 0 {
		k.node.logger.Warn("clock jumped forward; expiry delayed", "broker", k.node.self, "step", t.Wall.Sub(t.Trusted).Round(time.Second), "delay", t.UntilTrusted())
	}
}

// warnIfBehind requires k.mu.
func (k *timekeeper) warnIfBehind() {
	if t := &k.timeline; t.Behind() {
		k.node.logger.Warn("clock is behind stored times; records age by running time", "broker", k.node.self, "behind", t.Latest.Sub(t.Wall).Round(time.Second))
	}
}

// save writes the clock file. It returns only the error of a failed sync. After any other, such as a full
// disk, the next start finds an older file, and at worst keeps records longer.
func (k *timekeeper) save(t retention.Timeline) error {
	if k.savedAt = time.Now(); k.node.cfg.InMemory {
		return nil
	}
	err := log.WriteFile(k.node.cfg.FS, k.path(), retention.TimelineMagic, retention.TimelineVersion, t.Encode())
	if errors.Is(err, log.ErrFailed) {
		return err
	}
	return nil
}

// close saves the time of the stop. It precedes the last recording of storage times.
func (k *timekeeper) close() error {
	t, _ := k.advance(nil)
	return k.save(t)
}

// deadline returns when the next round of cleanup is due, given the earliest deadline of the replicas.
func (k *timekeeper) deadline(next time.Time) time.Time {
	now := time.Now()
	t := k.read(now)
	if t.Unverified {
		return now
	}
	if wait := t.UntilTrusted(); wait > 0 {
		next = times.Earlier(next, now.Add(wait))
	}
	if t.Behind() && !next.IsZero() {
		next = times.Earlier(next, now.Add(runningTimeSaveInterval))
	}
	return next.Round(0) // so that the ticker notices a suspension of the machine
}

func (h replicaCallbacks) WallClock() *wallclock.Clock { return h.replica.env.timekeeper.clock }

func (h replicaCallbacks) Timeline(now time.Time) retention.Timeline {
	return h.replica.env.timekeeper.read(now)
}

func (h replicaCallbacks) ObserveStorageTime(now, stored time.Time) {
	h.replica.env.timekeeper.observe(now, stored)
}

func (h replicaCallbacks) ExportStorageTimes(a *replica.FetchAnswer) {
	t := h.Timeline(time.Now())
	a.FirstRecordStoredAt, a.LastRecordStoredAt, a.LeaderTime = t.Export(a.FirstRecordStoredAt), t.Export(a.LastRecordStoredAt), t.Wall.UnixMilli()
}

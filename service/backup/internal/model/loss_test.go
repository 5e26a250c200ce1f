package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// A restoreFunc calls Restore or Recover.
type restoreFunc func(context.Context, *samsa.Client, backup.Store) (backup.Report, error)

// restoreRoughly calls restore in some processes at once, and in each until it succeeds. It interrupts the
// first calls, and may crash a broker.
func (w *world) restoreRoughly(s *site, processes int, store func(*process) backup.Store, restore restoreFunc) {
	var all sync.WaitGroup
	var failed atomic.Bool
	if w.rng.IntN(2) == 0 {
		id, delay := pick(w.rng, s.ids()...), upTo(w.rng, 150*time.Millisecond)
		all.Go(func() {
			time.Sleep(delay)
			if err := s.powerCycle(id, 500*time.Millisecond); err != nil {
				w.t.Error(err)
			}
		})
	}
	for range processes {
		delay := pick(w.rng, 0, upTo(w.rng, 100*time.Millisecond))
		interruptions := []int32{w.rng.Int32N(150), w.rng.Int32N(150), atAdoption}[w.rng.IntN(3):]
		all.Go(func() {
			time.Sleep(delay)
			for attempt := 0; ; attempt++ {
				limit := int32(never)
				if attempt < len(interruptions) {
					limit = interruptions[attempt]
				}
				if interrupted, err := restoreUntil(&process{w: w, site: s}, limit, store, restore); err == nil {
					return
				} else if !interrupted && unlessInjected(err) != nil || attempt == 20 {
					w.report("result", "attempt %d of a restore: %v", attempt+1, err)
					failed.Store(true)
					return
				}
			}
		})
	}
	if all.Wait(); failed.Load() {
		w.t.FailNow()
	}
}

// These are limits of restoreUntil.
const (
	never      = -1
	atAdoption = -2
)

// restoreUntil crashes a restore after it has made a number of calls.
func restoreUntil(p *process, limit int32, store func(*process) backup.Store, restore restoreFunc) (interrupted bool, err error) {
	ctx, cancel := context.WithTimeout(p.w.ctx, 10*time.Minute)
	defer cancel()
	var calls atomic.Int32
	var begun atomic.Bool
	p.ownHook = func(_ *process, c call) error {
		if begun.Load() && (calls.Add(1) == limit || limit == atAdoption && c.createsPoint()) {
			p.crashed.Store(true)
			cancel()
		}
		return nil
	}
	client, err := p.dial()
	if err != nil {
		return true, err
	}
	defer client.Close()
	begun.Store(true)
	if _, err = restore(ctx, client, store(p)); err == nil && !p.crashed.Load() {
		if marks := unexported.Router(client).Backups().RestoreMarks(); len(marks) > 0 || !slices.Contains(unexported.KnownTopics(client), transfersTopic) {
			err = fmt.Errorf("it has succeeded with the topics %v, of which %d are not released", unexported.KnownTopics(client), len(marks))
		}
	}
	return p.crashed.Load(), err
}

// restoreWith returns a restoreFunc for one process. A call may find that an interrupted one had finished.
func restoreWith(cfg backup.RestoreConfig) restoreFunc {
	calls := 0
	return func(ctx context.Context, client *samsa.Client, store backup.Store) (backup.Report, error) {
		report, err := backup.Restore(ctx, client, store, cfg)
		if calls++; calls > 1 && errors.Is(err, samsa.ErrTopicExists) {
			err = nil
		}
		return report, err
	}
}

// moveTo continues the life in a new cluster, which is restored to the state that source describes.
func (w *world) moveTo(source claim, processes int, restore restoreFunc) {
	s := w.openSite(emptyDisks(pick(w.rng, 1, 2, 3, 3, 3)))
	w.restoreRoughly(s, processes, func(p *process) backup.Store { return faultyStore{p} }, restore)
	w.connect(s)
	if source.to.IsZero() {
		source.to = time.Now()
	}
	next := w.compare(source, w.readCluster(s, w.client, nil), s.opened)
	if newest := w.store.newestComplete(); newest.Cluster != w.cluster {
		w.check("owner", fmt.Errorf("the restored cluster does not own point %d", newest.Number))
	}
	// Retention may have deleted restored metrics already, so only the adoption shows which there were.
	metrics := &next.topics[metricsTopic].logs[0]
	metrics.entries, metrics.start = nil, 0
	for rec, err := range backup.Records(w.ctx, w.store.snapshot(), 0, metricsTopic, 0, 0) {
		w.check("verify", err)
		metrics.entries = append(metrics.entries, entry{offset: rec.Offset, value: string(rec.Value)})
	}
	next.cluster = w.cluster
	w.record(next)
	if _, exists := next.topics[eventsTopic]; !exists {
		w.createTopic(eventsTopic)
	}
	w.awaitISR()
	w.startWriters()
	w.startHandler()
}

// loseCluster recovers from the loss of all brokers, sometimes twice in a row.
func (w *world) loseCluster() {
	for range pick(w.rng, 1, 1, 2) {
		w.transfer()
		w.superseded.Store(true)
		w.crash()
		newest := w.store.newestComplete() // a later one may still be in flight
		w.moveTo(claim{point: newest.Number, cluster: newest.Cluster, from: newest.Time}, 1+w.rng.IntN(3), backup.Recover)
	}
}

// adoptEarlierPoint takes the service back in time, while the writers of the old cluster still run.
func (w *world) adoptEarlierPoint() {
	old := w.service
	old.superseded.Store(true)
	defer old.crash()
	// A point cannot be restored once it is pruned, so pruning is slow until the restore is over.
	restored := newGate()
	defer restored.open()
	w.withHook(func(p *process, c call) error {
		if _, isPoint := archive.ParsePointName(c.object); c.op == opDelete && isPoint && p.site == old.site {
			<-restored.opened
		}
		return nil
	}, func() {
		time.Sleep(maxLateness + 4*w.cfg.Interval) // for the deletions in flight
		kept := slices.DeleteFunc(w.store.completePoints(), func(p point) bool { return p.lastKept != nil })
		p := kept[w.noise.IntN(1+len(kept)/2)]
		w.logf("back to point %d", p.Number)
		w.moveTo(p.claim(), 1, restoreWith(backup.RestoreConfig{Point: p.Number, Adopt: true}))
	})
	restored.open()
	for _, wr := range old.writers {
		select {
		case <-wr.done:
		case <-time.After(5 * time.Minute):
			w.check("owner", errors.New("a writer of the former cluster still runs"))
		}
	}
}

// returnToOldDirectories starts all brokers from copies of their directories that lack archived records.
func (w *world) returnToOldDirectories() {
	w.crash()
	copies, then := w.copyDisks(), w.history.current()
	w.connect(w.openSite(w.copyDisks()))
	w.awaitISR()
	w.startWriters()
	w.startHandler()
	w.transfer()
	booked := time.Now()
	w.traffic(3 * w.cfg.Interval)
	w.crash()
	time.Sleep(maxLateness + 4*w.cfg.Interval) // for the points in flight

	w.change(func(next *state) {
		w.connect(w.openSite(copies))
		next.topics, next.commit = then.clone().topics, then.commit
	})
	w.awaitISR()
	_, err := backup.Recover(w.ctx, w.client, w.store.snapshot())
	if w.store.newestComplete().Time.After(booked) && !errors.Is(err, samsa.ErrOldDirectory) {
		w.check("result", errors.Join(errors.New("the old directories are not recognized"), err))
	}
	// The operator carries on regardless, and the logs may grow past their archived ends.
	w.startHandler()
	w.traffic(pick[time.Duration](w.rng, 0, 3, 6) * w.cfg.Interval)
	w.startWriters()
}

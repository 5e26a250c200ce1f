package model

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/backup"
)

func (p point) claim() claim { return claim{p.Number, p.Cluster, p.Time, p.createdAt} }

// audit restores every complete point that the archive has had.
func (w *world) audit() {
	final := w.store.snapshot()
	var verified *snapshot
	points := w.store.completePoints()
	for i := range points {
		p := &points[i]
		if p.lastKept == nil {
			p.lastKept = final
		}
		if p.lastKept != verified {
			_, err := backup.Verify(w.ctx, p.lastKept, backup.VerifyConfig{Deep: true})
			w.check("verify", err)
			verified = p.lastKept
		}
	}
	for _, p := range points {
		w.drill(p)
	}
}

// drill restores a point into an empty cluster, checks it, and lets a handler finish its jobs.
func (w *world) drill(p point) {
	cfg, brokers := backup.RestoreConfig{Point: p.Number}, 1
	variant := w.rng.IntN(20)
	if variant == 0 {
		brokers = 3
	}
	s := w.openSite(emptyDisks(brokers))
	defer s.close()
	var changed []backup.RestoredTopic
	restore := func() {
		report, err := backup.Restore(w.ctx, s.broker(1).Client(), p.lastKept, cfg)
		w.check("result", err)
		changed = report.Topics
	}
	switch variant {
	case 0, 1:
		w.restoreRoughly(s, 1, func(*process) backup.Store { return p.lastKept }, restoreWith(cfg))
	case 2, 3:
		restore()
		for _, t := range changed {
			w.must(s.broker(1).Client().DeleteTopic(w.ctx, t.Name))
		}
		if cfg.NewIDs = true; variant == 3 {
			cfg.Rename = map[string]string{jobsTopic: jobsTopic + "-before"}
		}
		restore()
	case 4:
		cfg.Rename = map[string]string{jobsTopic: jobsTopic + "-before", tableTopic: "prices"}
		restore()
	default:
		restore()
	}
	w.logf("point %d restored, variant %d", p.Number, variant)
	w.checkDrill(p, s, changed)
}

func (w *world) checkDrill(p point, s *site, changed []backup.RestoredTopic) {
	client := s.broker(1).Client()
	w.must(unexported.Router(client).Sync(w.ctx)) // another client may have made the restore
	got := w.readCluster(s, client, changed)
	w.compare(p.claim(), got, p.lastKept.at)
	for _, c := range w.claims {
		if c.point == p.Number {
			w.compare(c, got, p.lastKept.at)
		}
	}
	if w.tableIsState() && slices.Contains(unexported.KnownTopics(client), tableTopic) { // it may have been renamed
		w.check("lookup", w.checkLookup(client, tableTopic, got.topics[tableTopic].log(0)))
	}
	if err := w.checkTellers(client); err != nil {
		w.check("sum", fmt.Errorf("point %d, as of %v: %w", p.Number, w.clock(p.Time), err))
	}
	if err := w.finishJobs(client, got.topics[jobsTopic].log(0).entries); err != nil {
		w.check("jobs", fmt.Errorf("point %d, as of %v: %w", p.Number, w.clock(p.Time), err))
	}
}

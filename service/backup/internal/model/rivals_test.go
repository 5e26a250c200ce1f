package model

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/service/backup"
)

// startRivals lets an empty cluster and a copy of the service try to take its archive. The store works
// meanwhile, because an owner that cannot reach it counts as lost.
func (w *world) startRivals() {
	defer w.faultRate.Store(w.faultRate.Swap(0))
	w.crash()
	copies := w.copyDisks()
	w.connect(w.openSite(w.copyDisks()))
	w.awaitISR()
	w.startWriters()
	w.startHandler()
	time.Sleep(maxLateness + 8*w.cfg.Interval) // for the requests in flight, and the lease of the crashed writers

	empty, clone := w.openSite(emptyDisks(1)), w.openSite(copies)
	defer empty.close()
	defer clone.close()
	if _, err := backup.Recover(w.ctx, empty.broker(1).Client(), faultyStore{&process{w: w, site: empty}}); !errors.Is(err, backup.ErrForeign) {
		w.check("owner", errors.Join(errors.New("an empty cluster is not refused"), err))
	}
	if _, err := backup.Once(w.ctx, clone.broker(1).Client(), faultyStore{&process{w: w, site: clone}}, w.cfg); !errors.Is(err, backup.ErrForeign) {
		w.check("owner", errors.Join(errors.New("a copy of the cluster is not refused"), err))
	}
}

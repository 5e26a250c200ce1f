package sqlservice

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
)

const (
	mergeInterval      = 10 * time.Second
	auditInterval      = time.Hour
	auditRetryInterval = 5 * time.Minute
	maintenanceTimeout = 10 * time.Minute

	// maxMarkerGap tells the markers and aborted records of transactions from the gap after a restore. A later backup
	// point may have records there.
	maxMarkerGap = 100_000
)

// maintain keeps the ledger small until ctx ends. Every instance runs it, and no record depends on it.
func (h *handler) maintain(ctx context.Context) error {
	defer h.logSkipped()
	defer h.advanceLoopAtStop(ctx)
	var occupied map[ledger.Gap]bool
	for nextAudit := time.Now(); sleep.For(ctx, mergeInterval); {
		h.logSkipped()
		limited, cancel := context.WithTimeout(ctx, maintenanceTimeout)
		var err error
		auditing := !time.Now().Before(nextAudit)
		if h.inserted.Swap(false) {
			occupied, err = h.merge(limited, occupied)
			if err != nil || h.advanceLoop(limited) != nil {
				h.inserted.Store(true)
			}
		}
		if auditing {
			done, auditErr := h.audit(limited)
			if err, nextAudit = errors.Join(err, auditErr), time.Now().Add(auditRetryInterval); done {
				nextAudit = time.Now().Add(auditInterval)
			}
		}
		cancel()
		if err != nil && ctx.Err() == nil && !isConflict(err) {
			h.cfg.Logger.Warn("table samsa_applied not compacted; retrying", "group", h.cfg.Group, "error", err)
			sleep.For(ctx, time.Minute)
		}
	}
	return nil
}

func (h *handler) logSkipped() {
	if n := h.skipped.Swap(0); n > 0 {
		h.cfg.Logger.Warn("records skipped, because the database has their effects", "group", h.cfg.Group, "records", n,
			"remedy", "none after a crash or a restore; to apply records again, use a new group")
	}
}

// merge joins the ledger's rows across the offsets that have never had a record. It returns the other gaps, so that
// its next call need not read them again.
func (h *handler) merge(ctx context.Context, known map[ledger.Gap]bool) (occupied map[ledger.Gap]bool, err error) {
	l, err := h.openLedger(ctx)
	if err != nil {
		return known, err
	}
	ranges, err := l.Ranges(ctx)
	if err != nil {
		return known, err
	}
	occupied = make(map[ledger.Gap]bool)
	logs := logReader{client: h.client}
	err = l.Merge(ctx, ranges, func(g ledger.Gap) bool {
		if !known[g] && isUnused(ctx, &logs, g) {
			return true
		}
		c := logs.cursors[g.StoredPartition]
		occupied[g] = known[g] || c == nil || c.err == nil
		return false
	})
	return occupied, errors.Join(err, logs.err())
}

// isUnused reports whether a gap has never had a record. It returns false after an error of logs.
func isUnused(ctx context.Context, logs *logReader, g ledger.Gap) bool {
	if g.To-g.From < maxMarkerGap {
		// If the log has both neighbours, neither retention nor a restore has removed a record between them.
		c := logs.open(ctx, g.StoredPartition)
		return !c.compacted && c.next(ctx, g.From-1) == g.From-1 && c.next(ctx, g.From) == g.To && c.err == nil && g.To < c.end
	}
	return false
}

package sqlservice

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/handover"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/partition/notbefore"
)

const (
	advanceTimeout    = 5 * time.Second
	drainPollInterval = 10 * time.Millisecond
)

var errLoopWasFirst = errors.New("a sqloffsets loop has passed the record")

// loopOffsets returns the rows of a sqloffsets loop with the handler's present or former group, or
// nil if there has been none. See package handover.
func (h *handler) loopOffsets(ctx context.Context, l *ledger.Ledger) (*handover.Offsets, error) {
	return h.loop.Get(func() (*handover.Offsets, error) {
		offsets, err := handover.OpenOffsets(ctx, h.db, l.Kind, h.cfg.Group)
		if offsets == nil && err == nil && h.cfg.FormerGroup != "" {
			offsets, err = handover.OpenOffsets(ctx, h.db, l.Kind, h.cfg.FormerGroup)
			if offsets != nil { // the loop will look for the ledger under its own name
				_, err = ledger.Open(ctx, h.db, h.cfg.FormerGroup, h.cfg.Group)
			}
		}
		if err == nil {
			h.hasLoop.Store(offsets != nil)
		}
		return offsets, err
	})
}

// lookUpInLoop completes the lookup of a record that the ledger does not have.
func (h *handler) lookUpInLoop(ctx context.Context, l *ledger.Ledger, rec *samsa.Record, found lookup) (lookup, error) {
	offsets, err := h.loopOffsets(ctx, l)
	if err != nil {
		return lookup{}, err
	}
	pos, err := offsets.Read(ctx, found.entry.StoredPartition)
	switch {
	case err != nil:
		return lookup{}, err
	case rec.Offset >= pos.Next:
		found.rival = offsets
		return found, nil
	case mayPrecedeCommit(rec) && (pos.Resumed < 0 || rec.Offset < pos.Resumed):
		return found, nil // the loop may have begun at that commit
	}
	reused, err := l.HasOffset(ctx, found.entry)
	if err != nil {
		return lookup{}, err
	}
	found.applied = !reused
	return found, nil
}

// mayPrecedeCommit reports whether a record is a dead letter or scheduled, so that the group's
// committed offset has not waited for it.
func mayPrecedeCommit(rec *samsa.Record) bool {
	due, _ := notbefore.Parse(rec.Headers)
	return !due.IsZero() || rec.StoredPartition().TopicID == unknownTopicID
}

// fenceLoop fails if the loop has passed the record since its lookup, and otherwise keeps it from
// doing so until tx ends.
func (found lookup) fenceLoop(ctx context.Context, tx *sql.Tx) error {
	next, err := found.rival.LockNext(ctx, tx, found.entry.StoredPartition)
	if err == nil && next > found.entry.First {
		return errLoopWasFirst
	}
	return err
}

// advanceLoop moves the loop's offsets up to the first record that has not been applied. Otherwise
// a later reset of those offsets would not cover the records that the handler has applied.
func (h *handler) advanceLoop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, advanceTimeout)
	defer cancel()
	l, err := h.openLedger(ctx)
	if err != nil {
		return err
	}
	offsets, err := h.loopOffsets(ctx, l)
	if err != nil || offsets == nil {
		return err
	}
	ranges, err := l.Ranges(ctx)
	if err != nil {
		return err
	}
	logs := logReader{client: h.client}
	for p, rows := range ranges {
		pos, err := offsets.Read(ctx, p)
		if err != nil {
			return err
		}
		if pos.Next < 0 || pos.Next < pos.Passed {
			continue
		}
		next := pos.Next
		for _, r := range rows {
			if r.First > next && !isUnused(ctx, &logs, ledger.Gap{StoredPartition: p, From: next, To: r.First}) {
				break
			}
			next = max(next, r.Last+1)
		}
		if err := offsets.Advance(ctx, p, pos, next); err != nil {
			return err
		}
	}
	return logs.err()
}

// advanceLoopAtStop calls advanceLoop once the running calls have ended, or have used up their
// grace period. ctx has ended already.
func (h *handler) advanceLoopAtStop(ctx context.Context) {
	if !h.hasLoop.Load() {
		return
	}
	ctx = context.WithoutCancel(ctx)
	grace, cancel := context.WithTimeout(ctx, max(h.cfg.StopGrace, h.cfg.Grace))
	defer cancel()
	for sleep.For(grace, drainPollInterval) {
		if h.running.Load() == 0 {
			break
		}
	}
	if err := h.advanceLoop(ctx); err != nil {
		h.cfg.Logger.Warn("table samsa_offsets not updated", "group", h.cfg.Group, "error", err,
			"remedy", "none, but a reset in samsa_offsets may skip the latest records until this handler or the loop has run again")
	}
}

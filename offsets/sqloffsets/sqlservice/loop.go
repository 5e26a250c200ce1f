package sqlservice

import (
	"context"
	"database/sql"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/notbefore"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/handover"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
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

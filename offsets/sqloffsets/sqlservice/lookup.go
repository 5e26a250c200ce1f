package sqlservice

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/handover"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
)

const unknownTopicID = "00000000000000000000000000000000" // that of a dead letter's record

// A lookup is the state of a record in the database.
type lookup struct {
	entry     ledger.Entry
	applied   bool // the record has taken effect, possibly at another offset
	hasOffset bool // the ledger has its offset
	copied    bool // another record has the same outbox headers, so entry omits them

	rival *handover.Offsets // of a loop that has yet to reach the record, if any
}

// lookUp identifies a record, and finds out whether it has been applied.
func (h *handler) lookUp(ctx context.Context, l *ledger.Ledger, rec *samsa.Record) (lookup, error) {
	found, err := h.lookUpInLedger(ctx, l, rec)
	if err != nil || found.applied {
		return found, err
	}
	return h.lookUpInLoop(ctx, l, rec, found)
}

func (h *handler) lookUpInLedger(ctx context.Context, l *ledger.Ledger, rec *samsa.Record) (lookup, error) {
	topicID, err := h.topicIDOf(ctx, l, rec)
	if err != nil {
		return lookup{}, err
	}
	entry := ledger.EntryOf(rec, topicID)
	matches, err := l.Find(ctx, h.db, entry.AsRepeat())
	switch {
	case err != nil:
		return lookup{}, err
	case matches.ByOffset > 0:
		return lookup{entry: entry, applied: true, hasOffset: true}, nil
	case matches.BySequence == 0:
		return lookup{entry: entry}, nil
	case isRepublished(rec):
		return lookup{entry: entry, applied: true}, nil
	}
	overtaken, err := h.isOvertaken(ctx, l, entry)
	if err != nil {
		return lookup{}, err
	}
	return lookup{entry: entry.AtOffsetOnly(), applied: overtaken, copied: !overtaken}, nil
}

// isOvertaken reports whether the ledger has the sequence of a first publication because a repeat
// of it was applied first. Otherwise the application has copied the headers, to this record or from
// it. In doubt, it has.
func (h *handler) isOvertaken(ctx context.Context, l *ledger.Ledger, e ledger.Entry) (bool, error) {
	appliedAt, err := l.OffsetOfSequence(ctx, e)
	if err != nil || appliedAt < e.First {
		return false, err
	}
	if appliedAt == e.First { // the topic has been restored with a new ID
		return true, nil
	}
	part := h.client.Topic(e.Topic).Partition(e.Partition)
	start, end, err := part.Bounds(ctx)
	switch {
	case isGone(err):
		return false, nil
	case err != nil || appliedAt < start:
		return false, err
	case appliedAt >= end.Offset: // another restore has removed the repeat
		return true, nil
	}
	for applied, err := range part.Range(ctx, appliedAt, appliedAt+1) {
		if err != nil || !isRepublished(&applied) {
			return false, err
		}
	}
	return true, nil
}

// topicIDOf returns the ID of a record's topic. A dead letter does not store it, and its topic may have been recreated.
func (h *handler) topicIDOf(ctx context.Context, l *ledger.Ledger, rec *samsa.Record) (string, error) {
	if id := rec.StoredPartition().TopicID; id != unknownTopicID {
		return id, nil
	}
	part := h.client.Topic(rec.Topic).Partition(rec.Partition)
	start, end, err := part.Bounds(ctx)
	if err != nil && !isGone(err) {
		return "", err
	}
	current, excluded := end.TopicID, ""
	if start <= rec.Offset && rec.Offset < end.Offset {
		for stored, err := range part.Range(ctx, rec.Offset, rec.Offset+1) {
			if err != nil {
				return "", err
			}
			if stored.Time.Equal(rec.Time) && bytes.Equal(stored.Key, rec.Key) && bytes.Equal(stored.Value, rec.Value) {
				return current, nil
			}
			current, excluded = "", current
		}
	}
	id, err := l.TopicIDAt(ctx, rec, excluded)
	return cmp.Or(id, current, unknownTopicID), err
}

func isGone(err error) bool {
	return errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition)
}

func isRepublished(rec *samsa.Record) bool {
	o, ok := origin.Of(rec)
	return ok && o.Round != 0
}

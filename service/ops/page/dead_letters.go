package page

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/internal/topics/deadletter"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

const (
	maxDeadLettersPerPage = 100 // dead letters per view, and per call of a deadLetterAction
	errorPreviewBytes     = 100 // bytes of an error that are shown without expanding it

	maxSearchedWithoutIndex = 2000 // records; an action on older dead letters builds the index
)

// deadLettersPageData is the data of the "letters" template.
type deadLettersPageData struct {
	Group  string
	Count  int             // total number of dead letters
	More   bool            // there are too many to count them all
	LastID string          // ID of the newest dead letter in Count
	Rows   []deadLetterRow // the oldest dead letters, up to maxDeadLettersPerPage

	OfShareGroup bool // they cannot be sent back
	KeptIDs      bool // the visitor has dropped dead letters whose job IDs stay in use
}

type deadLetterRow struct {
	handle.Letter
	ID             string
	Value          recordRow
	ErrorPreview   string // beginning of the error text
	ErrorRemainder string // remainder of a long error text, or empty
}

func (p *server) deadLettersView(ctx context.Context, q query) (view, error) {
	group := q.Get("letters")
	l, tabs := deadLettersPageData{Group: group, KeptIDs: q.Has(keptIDsParam)}, group
	letters, err := p.letters.read(ctx, group, func(s *letterSet) []samsa.Offset {
		l.Count, l.More = s.len(), s.hasOverflowed()
		return slices.Compact(append(s.oldest(0, maxDeadLettersPerPage), s.newest()...))
	})
	if err != nil {
		return view{}, err
	}
	for i, found := range letters {
		if l.LastID = found.ID(); i == maxDeadLettersPerPage {
			break
		}
		if !p.ShowRecords {
			found.Record, found.Error = withoutContents(found.Record), ""
		}
		row := deadLetterRow{Letter: found, ID: found.ID(), Value: newRecordRow(found.Record)}
		start := truncateUTF8([]byte(found.Error), errorPreviewBytes)
		row.ErrorPreview, row.ErrorRemainder = escapeLine(start), escapeLine(found.Error[len(start):])
		l.Rows = append(l.Rows, row)
	}
	if slices.ContainsFunc(l.Rows, func(r deadLetterRow) bool { return deadletter.IsOfShareGroup(string(r.Reason)) }) {
		if info, _ := unexported.Router(p.Client).DescribeGroup(ctx, group); info.Share { // otherwise SendBack decides
			l.OfShareGroup, tabs = true, ""
		}
	}
	return view{TemplateName: "letters", Title: "Dead letters of " + group, Group: tabs, Data: l}, nil
}

// formatDeadLetterReason describes why a record became a dead letter. If it exhausted its attempts,
// the result is their number.
func formatDeadLetterReason(l deadLetterRow) string {
	if l.Reason == handle.ReasonAttempts {
		return fmt.Sprintf("%d attempts", l.Attempts)
	}
	return escapeLine(string(l.Reason))
}

// keptIDsParam is set in the query that follows an action if that has left the ID of a discarded job in use.
const keptIDsParam = "kept-ids"

// dropDeadLetters returns the query of the remaining dead letters.
func (p *server) dropDeadLetters(ctx context.Context, form query) (next query, err error) {
	ctx, kept := scheduler.ObserveKeptIDs(ctx)
	err = p.applyToDeadLetters(ctx, form, handle.Drop)
	next = query{"letters": {form.Get("group")}}
	if kept.Load() {
		next.Set(keptIDsParam, "1")
	}
	return next, err
}

// A deadLetterAction is [handle.SendBack] or [handle.Drop].
type deadLetterAction func(ctx context.Context, client *samsa.Client, group string, letters ...handle.Letter) error

// applyToDeadLetters applies an action, in batches, to the dead letters selected in a form.
func (p *server) applyToDeadLetters(ctx context.Context, form query, do deadLetterAction) error {
	group, ids := form.Get("group"), form["letter"]
	switch {
	case len(ids) == 0:
		return inputError("Choose dead letters first.")
	case slices.Contains(ids, "all"):
		return p.applyUpTo(ctx, group, form.Get("last"), do)
	}
	letters, err := p.findDeadLetters(ctx, group, ids)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(letters, maxDeadLettersPerPage) {
		if err := do(ctx, p.Client, group, batch...); err != nil {
			return err
		}
	}
	return nil
}

// applyUpTo applies an action to the dead letters up to the one with the given ID. The visitor has not seen the newer ones.
func (p *server) applyUpTo(ctx context.Context, group, last string, do deadLetterAction) error {
	for from := samsa.Offset(0); ; {
		var offsets []samsa.Offset
		batch, err := p.letters.read(ctx, group, func(s *letterSet) []samsa.Offset {
			end, exists := s.find(last)
			offsets = slices.DeleteFunc(s.oldest(from, maxDeadLettersPerPage), func(o samsa.Offset) bool { return !exists || o > end })
			return offsets
		})
		if err != nil {
			return err
		}
		if len(batch) == 0 {
			return inputError("The dead letters have changed. Look at them again.")
		}
		if err := do(ctx, p.Client, group, batch...); err != nil || batch[len(batch)-1].ID() == last {
			return err
		}
		from = offsets[len(offsets)-1] + 1
	}
}

// findDeadLetters returns those of the dead letters that exist, oldest first.
func (p *server) findDeadLetters(ctx context.Context, group string, ids []string) ([]handle.Letter, error) {
	if !p.letters.has(group) { // the form came from another instance, or from before a restart
		if letters, foundAll, err := p.searchDeadLetters(ctx, group, ids, maxSearchedWithoutIndex); err == nil && foundAll {
			return letters, nil
		}
	}
	mayLackSome := false
	letters, err := p.letters.read(ctx, group, func(s *letterSet) (offsets []samsa.Offset) {
		for _, id := range ids {
			if offset, ok := s.find(id); ok {
				offsets = append(offsets, offset)
			}
		}
		mayLackSome = s.hasOverflowed() && len(offsets) < len(ids)
		return slices.Compact(slices.Sorted(slices.Values(offsets)))
	})
	if err == nil && mayLackSome {
		letters, _, err = p.searchDeadLetters(ctx, group, ids, math.MaxInt)
	}
	return letters, err
}

// searchDeadLetters is like findDeadLetters for the newest records of the topic, up to a limit. foundAll reports whether each
// ID has a dead letter or a tombstone among them.
func (p *server) searchDeadLetters(ctx context.Context, group string, ids []string, limit int) (letters []handle.Letter, foundAll bool, _ error) {
	part := p.Client.Topic(topics.DeadLetterTopic(group)).Partition(0)
	start, end, err := part.Bounds(ctx)
	if err != nil {
		return nil, false, err
	}
	wanted := make(map[string]bool)
	for _, id := range ids {
		wanted[id] = true
	}
	for rec, err := range gaps.Backward(ctx, part, start, end.Offset) {
		if err != nil {
			return nil, false, err
		}
		if l, ok := handle.ParseLetter(rec); ok && wanted[string(rec.Key)] {
			letters = append(letters, l)
		}
		delete(wanted, string(rec.Key))
		if limit--; limit == 0 || len(wanted) == 0 {
			break
		}
	}
	slices.Reverse(letters)
	return letters, len(wanted) == 0, nil
}

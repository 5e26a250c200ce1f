package page

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics/deadletter"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

const (
	maxDeadLettersPerPage = 100 // dead letters per view, and per call of a deadLetterAction
	errorPreviewBytes     = 100 // bytes of an error that are shown without expanding it
)

// deadLettersPageData is the data of the "letters" template.
type deadLettersPageData struct {
	Group  string
	Count  int             // total number of dead letters
	LastID string          // ID of the newest dead letter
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
	for found, err := range handle.Letters(ctx, p.Client, group) {
		if err != nil {
			return view{}, err
		}
		l.LastID = found.ID()
		if l.Count++; l.Count <= maxDeadLettersPerPage {
			if p.HideRecords {
				found.Record, found.Error = withoutContents(found.Record), ""
			}
			row := deadLetterRow{Letter: found, ID: found.ID(), Value: newRecordRow(found.Record)}
			start := truncateUTF8([]byte(found.Error), errorPreviewBytes)
			row.ErrorPreview, row.ErrorRemainder = escapeLine(start), escapeLine(found.Error[len(start):])
			l.Rows = append(l.Rows, row)
		}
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
	group, ids, last := form.Get("group"), form["letter"], form.Get("last")
	all := slices.Contains(ids, "all")
	switch lastExists, err := p.hasDeadLetter(ctx, group, last); {
	case len(ids) == 0:
		return inputError("Choose dead letters first.")
	case err != nil:
		return err
	case all && !lastExists:
		return inputError("The dead letters have changed. Look at them again.")
	}
	var batch []handle.Letter
	for l, err := range handle.Letters(ctx, p.Client, group) {
		if err != nil {
			return err
		}
		if all || slices.Contains(ids, l.ID()) {
			batch = append(batch, l)
		}
		if len(batch) == maxDeadLettersPerPage {
			if err := do(ctx, p.Client, group, batch...); err != nil {
				return err
			}
			batch = nil
		}
		if all && l.ID() == last { // the visitor has not seen the newer dead letters
			break
		}
	}
	if len(batch) == 0 {
		return nil
	}
	return do(ctx, p.Client, group, batch...)
}

func (p *server) hasDeadLetter(ctx context.Context, group, id string) (bool, error) {
	for l, err := range handle.Letters(ctx, p.Client, group) {
		if err != nil || l.ID() == id {
			return err == nil, err
		}
	}
	return false, nil
}

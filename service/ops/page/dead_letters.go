package page

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

const (
	maxLetters        = 100 // dead letters per view, and per call of a letterAction
	errorPreviewBytes = 100 // bytes of an error that are shown without expanding it
)

// lettersData is the data of the "letters" template.
type lettersData struct {
	Group  string
	Count  int         // total number of dead letters
	LastID string      // ID of the newest dead letter
	Found  []letterRow // the oldest dead letters, up to maxLetters
}

type letterRow struct {
	handle.Letter
	ID             string
	Value          recordRow
	ErrorPreview   string // beginning of the error text
	ErrorRemainder string // remainder of a long error text, or empty
}

func (p *server) lettersView(ctx context.Context, group string) (view, error) {
	l := lettersData{Group: group}
	for found, err := range handle.Letters(ctx, p.Client, group) {
		if err != nil {
			return view{}, err
		}
		l.LastID = found.ID()
		if l.Count++; l.Count <= maxLetters {
			row := letterRow{Letter: found, ID: found.ID(), Value: newRecordRow(found.Record)}
			start := truncateUTF8([]byte(found.Error), errorPreviewBytes)
			row.ErrorPreview, row.ErrorRemainder = escapeLine(start), escapeLine(found.Error[len(start):])
			l.Found = append(l.Found, row)
		}
	}
	return view{Name: "letters", Title: "Dead letters of " + group, Data: l}, nil
}

// formatReason describes why a record became a dead letter. If it exhausted its attempts, the
// result is their number.
func formatReason(l letterRow) string {
	if l.Reason == handle.ReasonAttempts {
		return fmt.Sprintf("%d attempts", l.Attempts)
	}
	return escapeLine(string(l.Reason))
}

// A letterAction is [handle.SendBack] or [handle.Drop].
type letterAction func(ctx context.Context, client *samsa.Client, group string, letters ...handle.Letter) error

// applyToLetters applies an action, in batches, to the dead letters selected in a form.
func (p *server) applyToLetters(ctx context.Context, form query, do letterAction) error {
	group, ids, last := form.Get("group"), form["letter"], form.Get("last")
	all := slices.Contains(ids, "all")
	switch lastExists, err := p.hasLetter(ctx, group, last); {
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
		if len(batch) == maxLetters {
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

func (p *server) hasLetter(ctx context.Context, group, id string) (bool, error) {
	for l, err := range handle.Letters(ctx, p.Client, group) {
		if err != nil || l.ID() == id {
			return err == nil, err
		}
	}
	return false, nil
}

package page

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/service/handle"
)

const (
	maxDeadLettersPerPage = 100 // dead letters per view, and per call of a deadLetterAction
	errorPreviewBytes     = 100 // bytes of an error that are shown without expanding it
)

// deadLettersPageData is the data of the "letters" template.
type deadLettersPageData struct {
	letterFilter
	Group  string
	Count  int             // of all matches
	More   bool            // there are too many dead letters to search and count them all
	LastID string          // ID of the newest match
	Rows   []deadLetterRow // oldest first
	From   samsa.Offset    // where this page begins in the dead-letter topic
	Next   samsa.Offset    // where the next one does, or 0

	OfShareGroup bool // they cannot be sent back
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
	l, tabs := deadLettersPageData{Group: group}, group
	l.letterFilter = letterFilter{Name: strings.TrimSpace(q.Get("name")), Key: q.Get("key")}
	l.From = samsa.Offset(max(formNumber(q, "from"), 0))
	if l.Key != "" && !p.ShowRecords {
		return view{}, errHidden
	}
	letters, err := p.letters.read(ctx, group, func(s *letterSet) []samsa.Offset {
		count, newest := s.count(l.letterFilter)
		offsets := s.oldest(l.letterFilter, l.From, maxDeadLettersPerPage+1)
		l.Count, l.More = count, s.hasOverflowed()
		l.Next = 0
		if len(offsets) <= maxDeadLettersPerPage {
			return offsets
		}
		l.Next = offsets[maxDeadLettersPerPage]
		return append(offsets[:maxDeadLettersPerPage], newest)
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
		if info, _ := unexported.Router(p.Client).Groups().Describe(ctx, group); info.Share { // otherwise SendBack decides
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

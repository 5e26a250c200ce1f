package page

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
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

var (
	// letterNameSyntax matches a topic, a partition, or the name of a dead letter.
	letterNameSyntax = regexp.MustCompile(`^[\w.-]+(/|[/:-]\d{1,9}(@\d+(#\d+)?)?)?$`)

	// letterPartitionSyntax splits a name into its topic, its partition and the rest.
	letterPartitionSyntax = regexp.MustCompile(`^(.+)[/:-](\d{1,9})(@.*)?$`)
)

// deadLettersPageData is the data of the "letters" template.
type deadLettersPageData struct {
	letterFilter
	Group  string
	Count  int             // of all matches
	More   bool            // there are too many dead letters to search and count them all
	LastID string          // ID of the newest match
	Rows   []deadLetterRow // newest first
	letterPage

	OfShareGroup bool // they cannot be sent back
}

// HasMalformedName reports whether the name in the search has none of the accepted forms.
func (d deadLettersPageData) HasMalformedName() bool {
	return d.Name != "" && !letterNameSyntax.MatchString(d.Name)
}

// TrimmedKey returns the key in the search without the spaces around it.
func (d deadLettersPageData) TrimmedKey() string { return strings.TrimSpace(d.Key) }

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
	before := samsa.Offset(max(formNumber(q, "before"), 0))
	if l.Key != "" && !p.ShowRecords {
		return view{}, errHidden
	}
	name := l.Name
	letters, err := p.letters.read(ctx, group, func(s *letterSet) []samsa.Offset {
		l.Name = p.resolveLetterName(s, name)
		count, newest := s.count(l.letterFilter)
		l.Count, l.More = count, s.hasOverflowed()
		var offsets []samsa.Offset
		offsets, l.letterPage = s.page(l.letterFilter, before, maxDeadLettersPerPage)
		if l.Before > 0 {
			offsets = append(offsets, newest)
		}
		return offsets
	})
	if err != nil {
		return view{}, err
	}
	if len(letters) > 0 {
		l.LastID = letters[len(letters)-1].ID()
	}
	if l.Before > 0 && len(letters) > 0 { // the topic may have been deleted since pick was called
		letters = letters[:len(letters)-1]
	}
	for _, found := range slices.Backward(letters) {
		if !p.ShowRecords {
			found.Record, found.Error = withoutContents(found.Record), ""
		}
		row := deadLetterRow{Letter: found, ID: found.ID(), Value: newRecordRow(found.Record)}
		start := truncateUTF8([]byte(found.Error), errorPreviewBytes)
		row.ErrorPreview, row.ErrorRemainder = escapeMultiline(start), escapeMultiline(found.Error[len(start):])
		if len(found.Record.Value) > 0 { // a share group's letter lacks a value that is too large, which its source may still have
			row.Value.LetterGroup, row.Value.LetterID = group, row.ID
		}
		l.Rows = append(l.Rows, row)
	}
	if slices.ContainsFunc(l.Rows, func(r deadLetterRow) bool { return deadletter.IsOfShareGroup(string(r.Reason)) }) {
		if info, _ := unexported.Router(p.Client).Groups().Describe(ctx, group); info.Share { // otherwise SendBack decides
			l.OfShareGroup, tabs = true, ""
		}
	}
	title := "Dead letters of " + group
	if l.Before > 0 {
		title += ", older page"
	}
	return view{TemplateName: "letters", Title: title, Group: tabs, Data: l}, nil
}

// resolveLetterName converts the command's forms of a partition, such as orders:3 and orders-3, to the form of
// a letterFilter. As in the command, a topic named orders-3 takes precedence. A name is unchanged unless only
// its conversion has matches.
func (p *server) resolveLetterName(s *letterSet, name string) string {
	m := letterPartitionSyntax.FindStringSubmatch(name)
	if m == nil {
		return name
	}
	id, _ := strconv.Atoi(m[2]) // the pattern limits the digits
	converted := fmt.Sprintf("%s/%d%s", m[1], id, m[3])
	hasMatches := func(name string) bool { return len(s.oldest(letterFilter{Name: name}, 0, 1)) > 0 }
	topic, _ := unexported.Router(p.Client).View.Topic(name)
	if converted == name || len(topic.Partitions) > 0 || hasMatches(name) || !hasMatches(converted) {
		return name
	}
	return converted
}

// formatDeadLetterReason describes why a record became a dead letter. If it exhausted its attempts,
// the result is their number.
func formatDeadLetterReason(l deadLetterRow) string {
	if l.Reason == handle.ReasonAttempts {
		return fmt.Sprintf("%d attempts", l.Attempts)
	}
	return escapeLine(string(l.Reason))
}

// findLetterRecord returns the record in a group's dead letter.
func (p *server) findLetterRecord(ctx context.Context, group, id string) (samsa.Record, error) {
	letters, err := p.findDeadLetters(ctx, group, []string{id})
	if err != nil {
		return samsa.Record{}, err
	}
	if len(letters) == 0 {
		return samsa.Record{}, fmt.Errorf("the dead letter %.300s has been dropped or sent back: %w", id, samsa.ErrOutOfRange)
	}
	return letters[0].Record, nil
}

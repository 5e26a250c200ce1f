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
	Rows   []deadLetterRow // oldest first
	From   samsa.Offset    // where this page begins in the dead-letter topic
	Next   samsa.Offset    // where the next one does, or 0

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
	from := samsa.Offset(max(formNumber(q, "from"), 0))
	if l.Key != "" && !p.ShowRecords {
		return view{}, errHidden
	}
	name := l.Name
	letters, err := p.letters.read(ctx, group, func(s *letterSet) []samsa.Offset {
		l.Name = p.resolveLetterName(s, name)
		count, newest := s.count(l.letterFilter)
		l.From = from
		if newest < from { // the page has become empty
			l.From = 0
		}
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
	title := "Dead letters of " + group
	if l.From > 0 {
		title += ", later page"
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

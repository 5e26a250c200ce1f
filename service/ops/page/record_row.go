package page

import (
	"bytes"
	"encoding/json"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/jobs"
)

const maxDisplayedValueBytes = 4 << 10

// A recordRow is a record prepared for display.
type recordRow struct {
	samsa.Record
	valueView
	Event          string // the meaning of a binary record of a supporting topic, which Record has in decoded form
	KeyPlaceholder string // "none" or "empty" if there is no key to show

	LetterGroup, LetterID string // of the dead letter that has the value; empty if it is downloaded from its topic
}

// A valueView is a record's value prepared for display.
type valueView struct {
	ValuePlaceholder string // "tombstone" or "empty" if there is no value to show
	ValueText        string // the escaped value as it was sent
	IndentedText     string // empty unless the value is JSON that indentation changes
	ValueSize        int    // size of the value in bytes
	IsTruncated      bool   // ValueText has only the first maxDisplayedValueBytes
}

// decodedRecordRow is newRecordRow for a record that may be an entry of a wait topic or a scheduler.
func (p *server) decodedRecordRow(rec samsa.Record) recordRow {
	event, decoded := jobs.Explain(p.Client, rec)
	row := newRecordRow(decoded)
	row.Event, row.ValueSize = event, len(rec.Value) // the download has the stored form
	return row
}

func newRecordRow(rec samsa.Record) recordRow {
	v := valueView{
		ValuePlaceholder: placeholderIfEmpty(rec.Value, "tombstone"),
		ValueText:        escapeMultiline(truncateUTF8(rec.Value, maxDisplayedValueBytes)),
		ValueSize:        len(rec.Value),
		IsTruncated:      len(rec.Value) > maxDisplayedValueBytes,
	}
	if indented := indentJSON(rec.Value); !bytes.Equal(indented, rec.Value) {
		v.IndentedText = escapeMultiline(indented)
	}
	return recordRow{Record: rec, valueView: v, KeyPlaceholder: placeholderIfEmpty(rec.Key, "none")}
}

// indentJSON returns an indented copy of value if it is a JSON object or array that still fits the
// display after indenting. Otherwise it returns value.
func indentJSON(value []byte) []byte {
	const maxContainers = 100 // indentation grows with the square of the nesting depth
	if len(value) > maxDisplayedValueBytes {
		return value
	}
	var b bytes.Buffer
	n := bytes.Count(value, []byte("{")) + bytes.Count(value, []byte("["))
	if n == 0 || n > maxContainers || json.Indent(&b, value, "", "  ") != nil || b.Len() > maxDisplayedValueBytes {
		return value
	}
	return b.Bytes()
}

// placeholderIfEmpty returns the placeholder to display for b: word if b is nil, "empty" if it has
// length zero, and "" otherwise.
func placeholderIfEmpty(b []byte, word string) string {
	switch {
	case b == nil:
		return word
	case len(b) == 0:
		return "empty"
	}
	return ""
}

package backlog

import (
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/textfmt"
)

// maxErrorBytes limits the error in a state entry. An outage writes one for each attempt of each job.
const maxErrorBytes = 400

// WithError appends the error of a job's last attempt to a state entry. Earlier releases read only the
// two numbers before it.
func WithError(entry samsa.Record, text string) samsa.Record {
	if text != "" {
		entry.Value = appendBytes(entry.Value, []byte(textfmt.Truncate(text, maxErrorBytes)))
	}
	return entry
}

// An EntryKind is the effect of an entry on its job.
type EntryKind int

// The kinds of entries.
const (
	Stored       EntryKind = iota // a payload
	Updated                       // a state entry
	StateRemoved                  // the tombstone of a state entry
	Removed                       // the tombstone of a payload
)

// An Entry is any record of a wait log.
type Entry struct {
	Kind    EntryKind
	At      samsa.Offset // offset of the job's payload
	Payload              // without headers; only ID unless Kind is Stored, and State if it is Updated
	Error   []byte
}

// ParseEntry decodes the record at an offset of a wait log. The result shares memory with value.
func ParseEntry(at samsa.Offset, key, value []byte, headers []samsa.Header) (e Entry, err error) {
	kind, id, err := parseKey(key)
	if err != nil {
		return e, err
	}
	if kind == kindPayload && value != nil {
		e.At = at
		e.Payload, _, err = parsePayloadWithoutHeaders(key, value)
		return e, err
	}
	e.ID = id
	switch e.At, err = parseTarget(headers); {
	case err != nil:
	case kind == kindPayload:
		e.Kind = Removed
	case value == nil:
		e.Kind = StateRemoved
	default:
		fields := reader{buf: value}
		e.Kind, e.State = Updated, fields.state()
		err = fields.err
		e.Error = fields.bytes() // optional
	}
	return e, err
}

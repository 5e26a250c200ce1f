package handlercommit

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"strings"
	"time"

	"github.com/samsalog/samsa/log"
)

// MaxBytes is the maximum size of commit metadata.
const MaxBytes = 4096

const (
	plainPrefix            = "h1"
	jobsOmittedPrefix      = "h2" // release 0.2.0 must not trust a State with OmitsJobs
	maxEncodedAttempts     = 1<<14 - 1
	maxEncodedDelaySeconds = 1<<21 - 1 // about 24 days
)

// Encode returns the metadata for a commit at offset from. It returns "" if the offset alone
// describes the state, or if the encoding is too long.
func (s State) Encode(from log.Offset) string {
	if s.needsNoMetadata() {
		return ""
	}
	text := []byte(plainPrefix)
	if s.OmitsJobs {
		text = []byte(jobsOmittedPrefix)
	}
	text = appendAsLineBreaks(text, s.encodeLeadingFields())
	text = base64.RawStdEncoding.AppendEncode(text, s.encodeNumbers(from))
	if s.Checkpoint != nil {
		text = appendAsLineBreaks(text, s.Checkpoint.Encode())
	}
	if len(text) <= MaxBytes {
		return string(text)
	}
	if s.WaitStarts.IsZero() {
		return ""
	}
	s.WaitStarts = WaitStarts{} // the next owner then lets the records wait longer
	return s.Encode(from)
}

func (s State) needsNoMetadata() bool {
	return len(s.Unfinished) == 0 && s.UncleanTakeovers == 0 && s.Checkpoint == nil
}

func (s State) encodeNumbers(from log.Offset) []byte {
	b := binary.AppendUvarint(nil, uint64(s.NextOffset-from))
	b = binary.AppendUvarint(b, uint64(max(s.CommittedAt.UnixMilli(), 0)))
	b = binary.AppendUvarint(b, uint64(s.UncleanTakeovers))
	prev := from
	for _, e := range s.Unfinished {
		gap := uint64(e.Offset-prev) << 1
		prev = e.Offset
		wait := max(e.NextAttemptAt.Sub(s.CommittedAt), 0)
		if e.FailedAttempts == 0 && wait == 0 {
			b = binary.AppendUvarint(b, gap)
			continue
		}
		b = binary.AppendUvarint(b, gap|1)
		b = binary.AppendUvarint(b, uint64(min(e.FailedAttempts, maxEncodedAttempts)))
		b = binary.AppendUvarint(b, uint64((min(wait, maxEncodedDelaySeconds*time.Second)+time.Second-1)/time.Second))
	}
	return b
}

// EncodeShortened is like Encode, but omits the attempts and delays if the encoding is too long with them.
// The next owner must learn which records are finished, or it would repeat their output. ok is false if
// not even the offsets fit, which takes hundreds of gaps of billions of offsets each.
func (s State) EncodeShortened(from log.Offset) (metadata string, ok bool) {
	metadata = s.Encode(from)
	if metadata != "" || s.needsNoMetadata() {
		return metadata, true
	}
	offsetsOnly := make([]Record, len(s.Unfinished))
	for i, e := range s.Unfinished {
		offsetsOnly[i].Offset = e.Offset
	}
	s.Unfinished = offsetsOnly
	metadata = s.Encode(from)
	return metadata, metadata != ""
}

// ReplaceCheckpoint returns a handler's metadata with another checkpoint. Its other sections keep
// the fields that a later release has appended.
func ReplaceCheckpoint(metadata string, c *Checkpoint) string {
	return string(appendAsLineBreaks([]byte(strings.TrimRight(metadata, lineBreaks)), c.Encode()))
}

// Parse parses the metadata that was committed with offset from. It returns ok == false if the metadata
// is empty or was not produced by [State.Encode]. It omits an optional section that is malformed.
func Parse(metadata string, from log.Offset) (s State, ok bool) {
	parts, ok := split(metadata)
	if !ok {
		return State{}, false
	}
	s.OmitsJobs = parts.omitsJobs
	s.Checkpoint = parseCheckpoint(parseLineBreaks(parts.checkpoint))
	if s.OmitsJobs && s.Checkpoint == nil {
		return State{}, false
	}
	if !s.parseNumbers(parts.numbers, from) {
		return State{}, false
	}
	s.parseLeadingFields(parseLineBreaks(parts.leadingFields))
	return s, true
}

// sections holds the sections of a handler's metadata.
type sections struct {
	omitsJobs     bool
	leadingFields string // line breaks
	numbers       []byte // decoded up to the first character that is not base64
	checkpoint    string // line breaks
}

// split returns ok == false if the metadata lacks a handler's prefix, or has invalid base64.
func split(metadata string) (parts sections, ok bool) {
	if !HasPrefix(metadata) {
		return sections{}, false
	}
	parts.omitsJobs = strings.HasPrefix(metadata, jobsOmittedPrefix)
	body := metadata[len(plainPrefix):]
	front := strings.TrimRight(body, lineBreaks)
	parts.checkpoint = body[len(front):]
	middle := strings.TrimLeft(front, lineBreaks)
	parts.leadingFields = front[:len(front)-len(middle)]
	var err error
	parts.numbers, err = base64.RawStdEncoding.DecodeString(middle)
	return parts, err == nil
}

// parseNumbers is the inverse of encodeNumbers. It reports whether b is well-formed.
func (s *State) parseNumbers(b []byte, from log.Offset) bool {
	r := numberReader{buf: b}
	s.NextOffset = from + log.Offset(r.uvarint(math.MaxInt64-uint64(from)))
	s.CommittedAt = time.UnixMilli(int64(r.uvarint(math.MaxInt64)))
	s.UncleanTakeovers = int(r.uvarint(math.MaxInt32))
	prev := from
	for len(r.buf) > 0 && !r.failed {
		gap := r.uvarint(math.MaxUint64)
		e := Record{Offset: prev + log.Offset(gap>>1)}
		repeated := e.Offset == prev && len(s.Unfinished) > 0
		if e.Offset < prev || e.Offset >= s.NextOffset || repeated {
			return false
		}
		if gap&1 == 1 {
			e.FailedAttempts = int(r.uvarint(maxEncodedAttempts))
			if wait := r.uvarint(maxEncodedDelaySeconds); wait > 0 {
				e.NextAttemptAt = s.CommittedAt.Add(time.Duration(wait) * time.Second)
			}
		}
		prev = e.Offset
		s.Unfinished = append(s.Unfinished, e)
	}
	return !r.failed
}

package window

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"strings"
	"time"

	"github.com/samsalog/samsa"
)

const (
	metadataPrefix     = "h1" // identifies the format of the commit metadata
	maxMetadataBytes   = 4096 // maximum size of commit metadata in bytes
	maxEncodedAttempts = 1<<14 - 1
	maxEncodedDelay    = 1<<21 - 1 // in seconds; about 24 days
)

// A commitState is the state of a partition that is stored in the commit metadata.
//
// The encoding is metadataPrefix followed by a base64 sequence of uvarints: next minus the
// committed offset, time in Unix milliseconds, owners, and then one or three numbers for each open
// record (see [openEntry]).
type commitState struct {
	next   samsa.Offset // lower offsets have been read, and are finished unless listed in open
	time   time.Time    // time of the commit
	owners int          // owners since the last clean handover or the last progress
	open   []openEntry  // sorted by offset
}

// An openEntry describes one open record in a commitState.
//
// Its first encoded number is twice the distance from the previous entry's offset, or from the
// committed offset for the first entry. If the record has failed attempts or a pending delay, the
// low bit of that number is set, and the attempt count and the remaining delay in seconds follow.
type openEntry struct {
	offset   samsa.Offset
	attempts int       // failed attempts so far
	due      time.Time // time of the next attempt; zero means immediately
}

// encode returns the metadata for a commit at offset from. It returns "" if the offset alone
// describes the state, or if the encoding is too long. In the latter case the next owner handles
// some records again.
func (s commitState) encode(from samsa.Offset) string {
	if len(s.open) == 0 && s.owners == 0 {
		return ""
	}
	b := binary.AppendUvarint(nil, uint64(s.next-from))
	b = binary.AppendUvarint(b, uint64(max(s.time.UnixMilli(), 0)))
	b = binary.AppendUvarint(b, uint64(s.owners))
	prev := from
	for _, e := range s.open {
		gap := uint64(e.offset-prev) << 1
		prev = e.offset
		wait := max(e.due.Sub(s.time), 0)
		if e.attempts == 0 && wait == 0 {
			b = binary.AppendUvarint(b, gap)
			continue
		}
		b = binary.AppendUvarint(b, gap|1)
		b = binary.AppendUvarint(b, uint64(min(e.attempts, maxEncodedAttempts)))
		b = binary.AppendUvarint(b, uint64(min((wait+time.Second-1)/time.Second, maxEncodedDelay)))
	}
	text := metadataPrefix + base64.RawStdEncoding.EncodeToString(b)
	if len(text) > maxMetadataBytes {
		return ""
	}
	return text
}

// decodeState parses the metadata that was committed with offset from. It returns ok == false if the
// metadata is empty or was not produced by [commitState.encode].
func decodeState(metadata string, from samsa.Offset) (s commitState, ok bool) {
	text, ok := strings.CutPrefix(metadata, metadataPrefix)
	if !ok {
		return commitState{}, false
	}
	b, err := base64.RawStdEncoding.DecodeString(text)
	if err != nil {
		return commitState{}, false
	}
	r := uvarintReader{buf: b}
	s.next = from + samsa.Offset(r.read(math.MaxInt64-uint64(from)))
	s.time = time.UnixMilli(int64(r.read(math.MaxInt64)))
	s.owners = int(r.read(math.MaxInt32))
	prev := from
	for len(r.buf) > 0 && !r.failed {
		gap := r.read(math.MaxUint64)
		e := openEntry{offset: prev + samsa.Offset(gap>>1)}
		if e.offset < prev || e.offset >= s.next || e.offset == prev && len(s.open) > 0 {
			return commitState{}, false
		}
		if gap&1 == 1 {
			e.attempts = int(r.read(maxEncodedAttempts))
			if wait := r.read(maxEncodedDelay); wait > 0 {
				e.due = s.time.Add(time.Duration(wait) * time.Second)
			}
		}
		prev = e.offset
		s.open = append(s.open, e)
	}
	if r.failed {
		return commitState{}, false
	}
	return s, true
}

// A uvarintReader reads uvarints from a buffer. After a malformed or out-of-range value, failed is
// true and every read returns 0.
type uvarintReader struct {
	buf    []byte
	failed bool
}

func (r *uvarintReader) read(limit uint64) uint64 {
	v, n := binary.Uvarint(r.buf)
	if r.failed = r.failed || n <= 0 || v > limit; r.failed {
		return 0
	}
	r.buf = r.buf[n:]
	return v
}

package window

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/backlog"
)

const (
	commitMetadataPrefix   = "h1" // identifies the format of the commit metadata
	jobsOmittedPrefix      = "h2" // the same format for a commitState with omitsJobs, which c2f5cd0 must not trust
	maxMetadataBytes       = 4096 // maximum size of commit metadata in bytes
	maxEncodedAttempts     = 1<<14 - 1
	maxEncodedDelaySeconds = 1<<21 - 1 // in seconds; about 24 days
)

// A commitState is the state of a partition that is stored in the commit metadata.
//
// The encoding is commitMetadataPrefix followed by a base64 sequence of uvarints: nextOffset minus
// the committed offset, committedAt in Unix milliseconds, uncleanTakeovers, and then one or three
// numbers for each unfinished record (see [unfinishedRecord]). A checkpoint follows as line breaks; see
// [appendAsLineBreaks]. So do the waitStarts and letterIntents, if there are any, between the prefix
// and the base64 text.
type commitState struct {
	nextOffset        samsa.Offset       // lower offsets have been read, and are finished unless in unfinishedRecords
	committedAt       time.Time          // time of the commit
	uncleanTakeovers  int                // the partition's owners since its last clean handover or progress
	unfinishedRecords []unfinishedRecord // sorted by offset
	waitStarts        waitStarts
	letterIntents     letterIntents

	checkpoint *backlog.Checkpoint // nil if the owner had no wait log
	omitsJobs  bool                // unfinishedRecords lacks the ordered jobs, because they are too many
}

// firstUnfinishedOffset returns the offset from which the state needs the partition.
func (s commitState) firstUnfinishedOffset() samsa.Offset {
	if len(s.unfinishedRecords) > 0 {
		return s.unfinishedRecords[0].offset
	}
	return s.nextOffset
}

// withoutJobs returns s as seen by an owner that has the wait log of its checkpoint.
func (s commitState) withoutJobs() commitState {
	for len(s.unfinishedRecords) > 0 && s.unfinishedRecords[0].offset < s.checkpoint.StoredBefore {
		s.unfinishedRecords = s.unfinishedRecords[1:]
	}
	return s
}

// isUnfinished reports whether the record at an offset is listed or has not been read.
func (s commitState) isUnfinished(offset samsa.Offset) bool {
	_, listed := slices.BinarySearchFunc(s.unfinishedRecords, offset, func(e unfinishedRecord, at samsa.Offset) int { return cmp.Compare(e.offset, at) })
	return listed || offset >= s.nextOffset
}

// An unfinishedRecord describes one unfinished record in a commitState.
//
// Its first encoded number is twice the distance from the previous entry's offset, or from the
// committed offset for the first entry. If the record has failed attempts or a pending delay, the
// low bit of that number is set, and the attempt count and the remaining delay in seconds follow.
type unfinishedRecord struct {
	offset         samsa.Offset
	failedAttempts int       // failed attempts so far
	nextAttemptAt  time.Time // time of the next attempt; zero means immediately
}

// encode returns the metadata for a commit at offset from. It returns "" if the offset alone
// describes the state, or if the encoding is too long.
func (s commitState) encode(from samsa.Offset) string {
	if s.needsNoMetadata() {
		return ""
	}
	b := binary.AppendUvarint(nil, uint64(s.nextOffset-from))
	b = binary.AppendUvarint(b, uint64(max(s.committedAt.UnixMilli(), 0)))
	b = binary.AppendUvarint(b, uint64(s.uncleanTakeovers))
	prev := from
	for _, e := range s.unfinishedRecords {
		gap := uint64(e.offset-prev) << 1
		prev = e.offset
		wait := max(e.nextAttemptAt.Sub(s.committedAt), 0)
		if e.failedAttempts == 0 && wait == 0 {
			b = binary.AppendUvarint(b, gap)
			continue
		}
		b = binary.AppendUvarint(b, gap|1)
		b = binary.AppendUvarint(b, uint64(min(e.failedAttempts, maxEncodedAttempts)))
		b = binary.AppendUvarint(b, uint64((min(wait, maxEncodedDelaySeconds*time.Second)+time.Second-1)/time.Second))
	}
	text := []byte(commitMetadataPrefix)
	if s.omitsJobs {
		text = []byte(jobsOmittedPrefix)
	}
	text = appendAsLineBreaks(text, s.encodeLeadingFields())
	text = base64.RawStdEncoding.AppendEncode(text, b)
	if s.checkpoint != nil {
		text = appendAsLineBreaks(text, s.checkpoint.Encode())
	}
	if len(text) <= maxMetadataBytes {
		return string(text)
	}
	if s.waitStarts.isZero() {
		return ""
	}
	s.waitStarts = waitStarts{} // the next owner then lets the records wait longer
	return s.encode(from)
}

func (s commitState) encodeLeadingFields() []byte {
	if len(s.letterIntents) == 0 {
		return s.waitStarts.encode()
	}
	return s.letterIntents.appendTo(s.waitStarts.encodeAllFields(), s.nextOffset)
}

func (s commitState) needsNoMetadata() bool {
	return len(s.unfinishedRecords) == 0 && s.uncleanTakeovers == 0 && s.checkpoint == nil
}

// encodeShortened is like encode, but omits the attempts and delays if the encoding is too long with them.
// The next owner must learn which records are finished, or it would repeat their output. ok is false if
// not even the offsets fit, which takes hundreds of gaps of billions of offsets each.
func (s commitState) encodeShortened(from samsa.Offset) (metadata string, ok bool) {
	if metadata = s.encode(from); metadata != "" || s.needsNoMetadata() {
		return metadata, true
	}
	offsetsOnly := make([]unfinishedRecord, len(s.unfinishedRecords))
	for i, e := range s.unfinishedRecords {
		offsetsOnly[i].offset = e.offset
	}
	s.unfinishedRecords = offsetsOnly
	metadata = s.encode(from)
	return metadata, metadata != ""
}

// appendAsLineBreaks appends a carriage return for each 0 bit of data, and a line feed for each 1.
// The format of c2f5cd0 has no room for another field, but its base64 decoder skips these characters.
func appendAsLineBreaks(text, data []byte) []byte {
	for i := range 8 * len(data) {
		text = append(text, "\r\n"[data[i/8]>>(i%8)&1])
	}
	return text
}

// cutLineBreaks is the inverse of appendAsLineBreaks.
func cutLineBreaks(text string) (before string, data []byte) {
	before = strings.TrimRight(text, "\r\n")
	return before, parseLineBreaks(text[len(before):])
}

// cutLeadingLineBreaks is cutLineBreaks for the start of a text.
func cutLeadingLineBreaks(text string) (after string, data []byte) {
	after = strings.TrimLeft(text, "\r\n")
	return after, parseLineBreaks(text[:len(text)-len(after)])
}

func parseLineBreaks(bits string) []byte {
	data := make([]byte, len(bits)/8)
	for i := range 8 * len(data) {
		if bits[i] == '\n' {
			data[i/8] |= 1 << (i % 8)
		}
	}
	return data
}

// decodeCommitState parses the metadata that was committed with offset from. It returns ok == false
// if the metadata is empty or was not produced by [commitState.encode].
func decodeCommitState(metadata string, from samsa.Offset) (s commitState, ok bool) {
	text, ok := strings.CutPrefix(metadata, commitMetadataPrefix)
	if !ok {
		text, s.omitsJobs = strings.CutPrefix(metadata, jobsOmittedPrefix)
	}
	text, checkpoint := cutLineBreaks(text)
	if s.checkpoint = backlog.ParseCheckpoint(checkpoint); !ok && (!s.omitsJobs || s.checkpoint == nil) {
		return commitState{}, false
	}
	text, fields := cutLeadingLineBreaks(text)
	s.waitStarts = parseWaitStarts(fields)
	b, err := base64.RawStdEncoding.DecodeString(text)
	if err != nil {
		return commitState{}, false
	}
	r := uvarintReader{buf: b}
	s.nextOffset = from + samsa.Offset(r.read(math.MaxInt64-uint64(from)))
	s.letterIntents = parseLetterIntents(fields, s.nextOffset)
	s.committedAt = time.UnixMilli(int64(r.read(math.MaxInt64)))
	s.uncleanTakeovers = int(r.read(math.MaxInt32))
	prev := from
	for len(r.buf) > 0 && !r.failed {
		gap := r.read(math.MaxUint64)
		e := unfinishedRecord{offset: prev + samsa.Offset(gap>>1)}
		if e.offset < prev || e.offset >= s.nextOffset || e.offset == prev && len(s.unfinishedRecords) > 0 {
			return commitState{}, false
		}
		if gap&1 == 1 {
			e.failedAttempts = int(r.read(maxEncodedAttempts))
			if wait := r.read(maxEncodedDelaySeconds); wait > 0 {
				e.nextAttemptAt = s.committedAt.Add(time.Duration(wait) * time.Second)
			}
		}
		prev = e.offset
		s.unfinishedRecords = append(s.unfinishedRecords, e)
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

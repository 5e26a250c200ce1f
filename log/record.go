package log

import (
	"iter"

	"github.com/samsalog/samsa/log/batchheader"
)

// An Offset is the position of a record in its partition. Offsets start at 0, increase by one for
// each record, and are never reused. The end of a range of offsets is exclusive.
type Offset int64

// An Epoch is a leader epoch. It starts at 0 and increases whenever the partition's leader changes.
type Epoch int32

// NoEpoch means that there is no epoch, as in a log without batches.
const NoEpoch Epoch = -1

// A Header is a key-value pair attached to a record. A record may have several with the same key.
type Header struct {
	Key   string
	Value []byte // nil is not the same as empty
}

// A Record is one entry of a log. Its slices may alias the log's memory, so the caller may keep
// them but must not modify them.
type Record struct {
	Offset    Offset
	Timestamp int64  // milliseconds since the Unix epoch
	Key       []byte // nil if the record has no key
	Value     []byte // nil if the record is a tombstone
	Headers   []Header
}

// Records iterates over the records of a batch that has passed [Batch.Check]. Keys and values alias
// b or, if the batch is compressed, a buffer that is allocated once per iteration over the batch.
// Headers are always allocated.
//
// An error ends the iteration. It matches [ErrCorrupt] if the batch is corrupt, [ErrUnsupported] if
// the codec is unknown, and [ErrTooLarge] if the records expand to more than [MaxInflatedBytes].
func (b Batch) Records() iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		var rec Record
		r := b.Reader()
		for r.Next(&rec) {
			if !yield(rec, nil) {
				return
			}
		}
		if err := r.Err(); err != nil {
			yield(Record{}, err)
		}
	}
}

// A RecordReader decodes the records of a batch one at a time into a Record that the caller
// provides, and can be paused between records. [Batch.Records] is more convenient, but copies each
// Record once more.
type RecordReader struct {
	unreadBytes   []byte
	recordsLeft   int
	baseOffset    Offset
	baseTimestamp int64 // base timestamp, to which the records' deltas are added
	logAppendTime int64 // timestamp of all records if useLogAppendTime is set
	err           error

	allocatedBytes   int
	useLogAppendTime bool
}

// Reader returns a reader positioned at the first record of b, which must have passed
// [Batch.Check]. It yields the same records as [Batch.Records].
func (b Batch) Reader() RecordReader {
	records, err := b.recordBytes()
	if err != nil {
		return RecordReader{err: err}
	}
	allocated := 0
	if b.Compression() != NoCompression {
		allocated = cap(records)
	}
	return RecordReader{
		allocatedBytes: allocated, unreadBytes: records, recordsLeft: b.Count(), baseOffset: b.First(), baseTimestamp: b.BaseTimestamp(),
		logAppendTime: b.MaxTimestamp(), useLogAppendTime: b.Attributes()&batchheader.AttrLogAppendTime != 0,
	}
}

// Next decodes the next record into rec. It returns false at the end of the batch or on an error.
func (r *RecordReader) Next(rec *Record) bool {
	if r.recordsLeft <= 0 {
		if len(r.unreadBytes) != 0 {
			r.failAsCorrupt("bytes behind the last record")
		}
		return false
	}
	body, after, ok := cutRecord(r.unreadBytes)
	if !ok {
		return r.failAsCorrupt("record length")
	}
	if !rec.parse(body) {
		return r.failAsCorrupt("record")
	}
	for i := range rec.Headers {
		r.allocatedBytes += headerStructSize + len(rec.Headers[i].Key)
	}
	r.unreadBytes = after
	r.recordsLeft--
	rec.Offset += r.baseOffset
	if rec.Timestamp += r.baseTimestamp; r.useLogAppendTime {
		rec.Timestamp = r.logAppendTime
	}
	return true
}

func (r *RecordReader) failAsCorrupt(reason string) bool {
	r.unreadBytes, r.recordsLeft, r.err = nil, 0, corruptBatchError(reason)
	return false
}

// Left returns the number of unread records.
func (r *RecordReader) Left() int { return r.recordsLeft }

// AllocatedBytes returns the bytes that the reader has allocated so far, for the decompressed records
// and for the headers that Next has decoded. Retaining a record retains its headers and the whole
// decompressed buffer.
func (r *RecordReader) AllocatedBytes() int { return r.allocatedBytes }

// headerStructSize is the size of a [Header] on a 64-bit system.
const headerStructSize = 40

// Err returns the error that stopped Next, or nil.
func (r *RecordReader) Err() error { return r.err }

// recordBytes returns the encoded records of b, decompressing them if necessary. Uncompressed
// records alias b. The codec of a batch without records is ignored.
func (b Batch) recordBytes() ([]byte, error) {
	switch {
	case len(b) < BatchOverhead:
		return nil, corruptBatchError("header")
	case b.Count() == 0:
		return b[BatchOverhead:], nil
	}
	return decompress(b.Compression(), b[BatchOverhead:], MaxInflatedBytes)
}

// cutRecord splits the first length-prefixed record off data and returns its body.
func cutRecord(data []byte) (body, rest []byte, ok bool) {
	size, n := decodeVarint(data)
	if n == 0 || size < 0 || size > int64(len(data)-n) {
		return nil, data, false
	}
	end := n + int(size)
	return data[n:end:end], data[end:], true
}

// parse decodes the body of a record, leaving its offset and timestamp relative to the batch. It
// uses indexes instead of a recordParser for speed, because readers spend most of their time here.
func (r *Record) parse(body []byte) bool {
	timestamp, at := varintAt(body, 1) // skip the attributes, which are unused
	offset, at := varintAt(body, at)
	r.Timestamp, r.Offset = timestamp, Offset(offset)
	r.Key, at = lengthPrefixedBytesAt(body, at)
	r.Value, at = lengthPrefixedBytesAt(body, at)
	r.Headers = nil
	if at < 0 {
		return false
	}
	if at == len(body)-1 && body[at] == 0 {
		return true // common case: no headers
	}
	p := recordParser{unreadBytes: body[at:], wellFormed: true}
	if count := p.readHeaderCount(); count > 0 {
		r.Headers = make([]Header, count)
		for i := range r.Headers {
			r.Headers[i] = p.readHeader()
		}
	}
	return p.wellFormed && len(p.unreadBytes) == 0
}

// varintAt decodes the varint at b[at:] and returns the index after it. next is -1 if the varint is
// invalid or at is -1, so calls can be chained and checked once.
func varintAt(b []byte, at int) (v int64, next int) {
	if uint(at) >= uint(len(b)) {
		return 0, -1
	}
	v, n := decodeVarint(b[at:])
	if n == 0 {
		return 0, -1
	}
	return v, at + n
}

// lengthPrefixedBytesAt is like varintAt for a length-prefixed byte string. It returns nil for a
// null string, and a non-nil slice for an empty one.
func lengthPrefixedBytesAt(b []byte, at int) (data []byte, next int) {
	size, at := varintAt(b, at)
	switch {
	case at < 0 || size == -1:
		return nil, at
	case size < 0 || size > int64(len(b)-at):
		return nil, -1
	}
	next = at + int(size)
	return b[at:next:next], next
}

// A recordParser consumes the body of a record. After the first malformed field, wellFormed is
// false and all methods return zero values.
type recordParser struct {
	unreadBytes []byte
	wellFormed  bool
}

func (p *recordParser) skip(n int) {
	if p.wellFormed = p.wellFormed && len(p.unreadBytes) >= n; p.wellFormed {
		p.unreadBytes = p.unreadBytes[n:]
	}
}

func (p *recordParser) readVarint() int64 {
	v, n := decodeVarint(p.unreadBytes)
	if p.wellFormed = p.wellFormed && n > 0; !p.wellFormed {
		return 0
	}
	p.unreadBytes = p.unreadBytes[n:]
	return v
}

// readBytes reads a length-prefixed byte string. It returns nil for a null string, and a non-nil
// slice for an empty one.
func (p *recordParser) readBytes() []byte {
	size := p.readVarint()
	if !p.wellFormed || size == -1 {
		return nil
	}
	if p.wellFormed = size >= 0 && size <= int64(len(p.unreadBytes)); !p.wellFormed {
		return nil
	}
	b := p.unreadBytes[:size:size]
	p.unreadBytes = p.unreadBytes[size:]
	return b
}

// readHeaderCount reads the number of headers. Each header takes at least two bytes, so
// readHeaderCount rejects a number that the remaining data cannot hold, which bounds the allocation
// for a forged record.
func (p *recordParser) readHeaderCount() int {
	n := p.readVarint()
	if p.wellFormed = p.wellFormed && n >= 0 && n <= int64(len(p.unreadBytes)/2); !p.wellFormed {
		return 0
	}
	return int(n)
}

func (p *recordParser) readHeader() Header {
	key := p.readBytes()
	p.wellFormed = p.wellFormed && key != nil
	return Header{Key: string(key), Value: p.readBytes()}
}

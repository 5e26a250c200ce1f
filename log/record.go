package log

import "iter"

// An Offset is the number of a record in its partition. The first record has 0, and each
// following record has one more. No offset is used twice. The end of a range is exclusive.
type Offset int64

// An Epoch is a leader epoch: it rises with each change of a partition's leader. The first one
// is 0.
type Epoch int32

// NoEpoch means that there is no epoch, as in a log without batches.
const NoEpoch Epoch = -1

// A Header is a named value that belongs to a record. Keys may repeat.
type Header struct {
	Key   string
	Value []byte // nil is not the same as empty
}

// A Record is one entry of a log. Its slices may share the memory of the log. A caller may keep
// them, but must not write to them.
type Record struct {
	Offset    Offset
	Timestamp int64  // milliseconds since the Unix epoch
	Key       []byte // nil: the record has no key
	Value     []byte // nil: the record is a tombstone
	Headers   []Header
}

// Records returns the records of a checked batch in order. Keys and values share the memory of
// b. If the batch is compressed, each loop expands it once, into new memory. Headers are always
// allocated.
//
// An error ends the loop. It matches [ErrCorrupt] if the batch is damaged, and [ErrUnsupported]
// if the codec is not supported. If the records expand to more than [MaxInflatedBytes], it
// matches [ErrTooLarge].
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

// A RecordReader reads the records of a batch one by one, each into memory of the caller. It can
// stop and go on later. [Batch.Records] is easier to use, and copies each record once more.
type RecordReader struct {
	rest  []byte
	left  int
	first Offset
	base  int64 // the time to which the records' own are added
	now   int64 // the time of all records, if stamped is set
	err   error

	allocated int
	stamped   bool
}

// Reader returns a reader of a checked batch, which begins at the first record. The records are as
// those of [Batch.Records].
func (b Batch) Reader() RecordReader {
	section, err := b.section()
	if err != nil {
		return RecordReader{err: err}
	}
	allocated := 0
	if b.Compression() != NoCompression {
		allocated = cap(section)
	}
	return RecordReader{
		allocated: allocated, rest: section, left: b.Count(), first: b.First(), base: b.BaseTimestamp(),
		now: b.MaxTimestamp(), stamped: b.Attributes()&attrAppendTime != 0,
	}
}

// Next writes the next record to rec. It returns false after the last record, and after an error.
func (r *RecordReader) Next(rec *Record) bool {
	if r.left <= 0 {
		if len(r.rest) != 0 {
			r.fail("bytes behind the last record")
		}
		return false
	}
	body, after, ok := cutRecord(r.rest)
	if !ok {
		return r.fail("record length")
	}
	if !rec.parse(body) {
		return r.fail("record")
	}
	for i := range rec.Headers {
		r.allocated += headerBytes + len(rec.Headers[i].Key)
	}
	r.rest = after
	r.left--
	rec.Offset += r.first
	if rec.Timestamp += r.base; r.stamped {
		rec.Timestamp = r.now
	}
	return true
}

func (r *RecordReader) fail(why string) bool {
	r.rest, r.left, r.err = nil, 0, badBatch(why)
	return false
}

// Left returns the number of records that are still to come.
func (r *RecordReader) Left() int { return r.left }

// Allocated returns the bytes that the reader has allocated so far: the decompressed records, and the
// headers that Next has decoded. A record keeps its headers and all decompressed records in memory.
func (r *RecordReader) Allocated() int { return r.allocated }

// headerBytes is the size of a [Header] on a 64-bit system.
const headerBytes = 40

// Err returns the error that ended the records, or nil.
func (r *RecordReader) Err() error { return r.err }

// section returns the encoded records of a batch. They share its memory unless it
// is compressed. A batch without records has nothing to inflate, whatever its codec.
func (b Batch) section() ([]byte, error) {
	switch {
	case len(b) < BatchOverhead:
		return nil, badBatch("header")
	case b.Count() == 0:
		return b[BatchOverhead:], nil
	}
	return inflate(b.Compression(), b[BatchOverhead:], MaxInflatedBytes)
}

// cutRecord takes one record's body off data.
func cutRecord(data []byte) (body, rest []byte, ok bool) {
	size, n := varint(data)
	if n == 0 || size < 0 || size > int64(len(data)-n) {
		return nil, data, false
	}
	end := n + int(size)
	return data[n:end:end], data[end:], true
}

// parse decodes the body of a record; its offset and time are relative to those of the batch. It works
// with positions, because readers spend most of their time here.
func (r *Record) parse(body []byte) bool {
	timestamp, at := varintAt(body, 1) // behind the attributes, which are unused
	offset, at := varintAt(body, at)
	r.Timestamp, r.Offset = timestamp, Offset(offset)
	r.Key, at = bytesAt(body, at)
	r.Value, at = bytesAt(body, at)
	r.Headers = nil
	if at < 0 {
		return false
	}
	if at == len(body)-1 && body[at] == 0 {
		return true // no headers, as most records
	}
	p := recordParser{rest: body[at:], ok: true}
	if count := p.count(); count > 0 {
		r.Headers = make([]Header, count)
		for i := range r.Headers {
			r.Headers[i] = p.header()
		}
	}
	return p.ok && len(p.rest) == 0
}

// varintAt decodes the number at a position, and returns the position behind it. That is -1 if there
// is no number, and also if at is -1.
func varintAt(b []byte, at int) (v int64, next int) {
	if uint(at) >= uint(len(b)) {
		return 0, -1
	}
	v, n := varint(b[at:])
	if n == 0 {
		return 0, -1
	}
	return v, at + n
}

// bytesAt is varintAt for a length and as many bytes. It returns nil for none; empty is not nil.
func bytesAt(b []byte, at int) (data []byte, next int) {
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

// A recordParser eats the body of a record; ok is false from the first misfit
// on, and all that is read then is zero.
type recordParser struct {
	rest []byte
	ok   bool
}

func (p *recordParser) skip(n int) {
	if p.ok = p.ok && len(p.rest) >= n; p.ok {
		p.rest = p.rest[n:]
	}
}

func (p *recordParser) varint() int64 {
	v, n := varint(p.rest)
	if p.ok = p.ok && n > 0; !p.ok {
		return 0
	}
	p.rest = p.rest[n:]
	return v
}

// bytes returns nil for none; empty is not nil.
func (p *recordParser) bytes() []byte {
	size := p.varint()
	if !p.ok || size == -1 {
		return nil
	}
	if p.ok = size >= 0 && size <= int64(len(p.rest)); !p.ok {
		return nil
	}
	b := p.rest[:size:size]
	p.rest = p.rest[size:]
	return b
}

// count reads a number of headers. Each takes two bytes at least, so that a
// false number allocates no more than the record itself.
func (p *recordParser) count() int {
	n := p.varint()
	if p.ok = p.ok && n >= 0 && n <= int64(len(p.rest)/2); !p.ok {
		return 0
	}
	return int(n)
}

func (p *recordParser) header() Header {
	key := p.bytes()
	p.ok = p.ok && key != nil
	return Header{Key: string(key), Value: p.bytes()}
}

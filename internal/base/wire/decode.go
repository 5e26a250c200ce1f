package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrMalformed means that a message is corrupt or exceeds a limit. Every error from a [Reader]
// matches it.
var ErrMalformed = errors.New("wire: malformed message")

// A Reader decodes the fields of a message in order. After the first error, all further reads
// return zero values.
type Reader struct {
	buf []byte
	off int
	err error
}

// NewReader returns a Reader for b. Byte slices returned by the Reader alias b.
func NewReader(b []byte) *Reader { return &Reader{buf: b} }

// Err returns the first error encountered, or nil.
func (r *Reader) Err() error { return r.err }

// Done finishes decoding and returns the first error encountered, or nil. It treats unread trailing
// bytes as an error.
func (r *Reader) Done() error {
	if r.err == nil && r.off != len(r.buf) {
		r.recordError("%d bytes left over", len(r.buf)-r.off)
	}
	return r.err
}

// Rest decodes the optional fields at the end of a message (see [Writer.Field]), and returns the
// first error encountered, or nil.
//
// It calls known with the number of each field and a Reader for its content. The callback must read
// either all of the content or none of it. Reading nothing skips the field, which is how fields
// added by newer releases are ignored. If known is nil, all fields are skipped.
func (r *Reader) Rest(known func(field int, content *Reader)) error {
	for last := uint64(0); r.err == nil && r.off != len(r.buf); {
		number, size := r.readUvarint(), r.readUvarint()
		if r.err == nil && (number <= last || number > maxFieldNumber || size > uint64(r.Left())) {
			r.recordError("field %d of %d bytes, after field %d; %d bytes are left", number, size, last, r.Left())
		}
		if r.err != nil {
			break
		}
		last = number
		content := NewReader(r.consumeBytes(int(size)))
		if known == nil {
			continue
		}
		known(int(number), content)
		if content.off > 0 || content.err != nil {
			r.err = content.Done()
		}
	}
	return r.err
}

// maxFieldNumber is the highest valid number of an optional field.
const maxFieldNumber = 1 << 16

// Left returns the number of unread bytes.
func (r *Reader) Left() int { return len(r.buf) - r.off }

// recordError records an error at the current offset, unless one is already recorded.
func (r *Reader) recordError(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: byte %d: %s", ErrMalformed, r.off, fmt.Sprintf(format, args...))
	}
}

// consumeBytes consumes the next n bytes, or returns nil on error. The capacity of the result is
// clipped, so appending to it cannot overwrite the message.
func (r *Reader) consumeBytes(n int) []byte {
	if r.err != nil {
		return nil
	}
	if n > len(r.buf)-r.off {
		r.recordError("%d bytes wanted, %d left", n, len(r.buf)-r.off)
		return nil
	}
	b := r.buf[r.off : r.off+n : r.off+n]
	r.off += n
	return b
}

// Uint8 reads one byte.
func (r *Reader) Uint8() uint8 {
	if b := r.consumeBytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Bool reads one byte, which must be 0 or 1.
func (r *Reader) Bool() bool {
	switch v := r.Uint8(); v {
	case 0:
		return false
	case 1:
		return true
	default:
		r.recordError("%d is not a bool", v)
		return false
	}
}

// Flags reads a one-byte bit set. It is an error if a bit outside known is set.
func (r *Reader) Flags(known uint8) uint8 {
	v := r.Uint8()
	if v&^known != 0 {
		r.recordError("flags of %#x; those known are %#x", v, known)
		return 0
	}
	return v
}

// Int16 reads a big-endian 16-bit integer.
func (r *Reader) Int16() int16 {
	if b := r.consumeBytes(2); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

// Int32 reads a big-endian 32-bit integer.
func (r *Reader) Int32() int32 {
	if b := r.consumeBytes(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

// Int64 reads a big-endian 64-bit integer.
func (r *Reader) Int64() int64 {
	if b := r.consumeBytes(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

// Count reads the length of a list. It is an error if the length exceeds limit, or if that many
// elements of minSize bytes each would not fit in the unread bytes. A minSize below 1 is treated as
// 1.
func (r *Reader) Count(limit, minSize int) int {
	n := r.readUvarint()
	if r.err != nil {
		return 0
	}
	if n > clampLimit(limit) || n > uint64(r.Left()/max(minSize, 1)) {
		r.recordError("%d elements; the limit is %d, and %d bytes are left", n, limit, r.Left())
		return 0
	}
	return int(n)
}

// List reads a length with [Reader.Count], and then calls readElem once per element. It returns nil
// if the list is empty or an error occurs.
func List[T any](r *Reader, limit, minSize int, readElem func() T) []T {
	n := r.Count(limit, minSize)
	if n == 0 {
		return nil
	}
	all := make([]T, 0, n)
	for range n {
		all = append(all, readElem())
		if r.Err() != nil {
			return nil
		}
	}
	return all
}

// Blob reads a length-prefixed byte slice of at most limit bytes. The result aliases the message,
// and is nil if a nil slice was written.
func (r *Reader) Blob(limit int) []byte {
	n := r.readUvarint()
	if r.err != nil || n == 0 {
		return nil
	}
	n--
	if n > clampLimit(limit) || n > uint64(r.Left()) {
		r.recordError("blob of %d bytes; the limit is %d, and %d are left", n, limit, r.Left())
		return nil
	}
	return r.consumeBytes(int(n))
}

// String reads a length-prefixed string of at most limit bytes.
func (r *Reader) String(limit int) string {
	n := r.readUvarint()
	if r.err != nil {
		return ""
	}
	if n > clampLimit(limit) || n > uint64(r.Left()) {
		r.recordError("string of %d bytes; the limit is %d, and %d are left", n, limit, r.Left())
		return ""
	}
	return string(r.consumeBytes(int(n)))
}

// ID reads a 16-byte identifier.
func (r *Reader) ID() (id [16]byte) {
	copy(id[:], r.consumeBytes(16))
	return id
}

func (r *Reader) readUvarint() uint64 {
	if r.err != nil {
		return 0
	}
	v, n := binary.Uvarint(r.buf[r.off:])
	if n <= 0 {
		r.recordError("bad varint")
		return 0
	}
	if n > 1 && r.buf[r.off+n-1] == 0 { // reject padding, so that each value has exactly one encoding
		r.recordError("varint longer than need be")
		return 0
	}
	r.off += n
	return v
}

// clampLimit converts a limit to uint64. A negative limit, which can result from a subtraction in
// the caller, becomes zero.
func clampLimit(limit int) uint64 { return uint64(max(limit, 0)) }

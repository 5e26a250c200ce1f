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
// return zero values. It must come from [NewReader].
type Reader Codec

// NewReader returns a Reader for b. Byte slices returned by the Reader alias b.
func NewReader(b []byte) *Reader { return &Reader{buf: b, decoding: true} }

// Codec returns r as a Codec, which decodes from the current position and shares the errors of r.
func (r *Reader) Codec() *Codec { return (*Codec)(r) }

// Read reads a value that has a layout.
func (r *Reader) Read[T any](layout func(*T, *Codec)) (v T) {
	layout(&v, r.Codec())
	return v
}

// Err returns the first error encountered, or nil.
func (r *Reader) Err() error { return r.err }

// Done finishes decoding and returns the first error encountered, or nil. It treats unread trailing
// bytes as an error.
func (r *Reader) Done() error {
	if r.err == nil && r.off != len(r.buf) {
		r.Failf("%d bytes left over", len(r.buf)-r.off)
	}
	return r.err
}

// Left returns the number of unread bytes.
func (r *Reader) Left() int { return len(r.buf) - r.off }

// Failf records an [ErrMalformed] at the current offset, unless one is already recorded.
func (r *Reader) Failf(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: byte %d: %s", ErrMalformed, r.off, fmt.Sprintf(format, args...))
	}
}

// Uint8 reads one byte.
func (r *Reader) Uint8() (v uint8) {
	r.Codec().Uint8(&v)
	return v
}

// Bool reads one byte, which must be 0 or 1.
func (r *Reader) Bool() bool {
	switch v := r.Uint8(); v {
	case 0:
		return false
	case 1:
		return true
	default:
		r.Failf("%d is not a bool", v)
		return false
	}
}

// Flags reads a one-byte bit set. It is an error if a bit outside known is set.
func (r *Reader) Flags(known uint8) uint8 {
	v := r.Uint8()
	if v&^known != 0 {
		r.Failf("flags of %#x; those known are %#x", v, known)
		return 0
	}
	return v
}

// Int16 reads a big-endian 16-bit integer.
func (r *Reader) Int16() (v int16) {
	r.Codec().Int16(&v)
	return v
}

// Int32 reads a big-endian 32-bit integer.
func (r *Reader) Int32() (v int32) {
	r.Codec().Int32(&v)
	return v
}

// Int64 reads a big-endian 64-bit integer.
func (r *Reader) Int64() (v int64) {
	r.Codec().Int64(&v)
	return v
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
		r.Failf("%d elements; the limit is %d, and %d bytes are left", n, limit, r.Left())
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
		r.Failf("blob of %d bytes; the limit is %d, and %d are left", n, limit, r.Left())
		return nil
	}
	return r.Codec().next(int(n))
}

// String reads a length-prefixed string of at most limit bytes.
func (r *Reader) String(limit int) string {
	n := r.readUvarint()
	if r.err != nil {
		return ""
	}
	if n > clampLimit(limit) || n > uint64(r.Left()) {
		r.Failf("string of %d bytes; the limit is %d, and %d are left", n, limit, r.Left())
		return ""
	}
	return string(r.Codec().next(int(n)))
}

// ID reads a 16-byte identifier.
func (r *Reader) ID() (v [16]byte) {
	r.Codec().ID(&v)
	return v
}

func (r *Reader) readUvarint() uint64 {
	if r.err != nil {
		return 0
	}
	v, n := binary.Uvarint(r.buf[r.off:])
	if n <= 0 {
		r.Failf("bad varint")
		return 0
	}
	if n > 1 && r.buf[r.off+n-1] == 0 { // reject padding, so that each value has exactly one encoding
		r.Failf("varint longer than need be")
		return 0
	}
	r.off += n
	return v
}

// clampLimit converts a limit to uint64. A negative limit, which can result from a subtraction in
// the caller, becomes zero.
func clampLimit(limit int) uint64 { return uint64(max(limit, 0)) }

package wire

import (
	"encoding/binary"
	"iter"
	"slices"
)

// maxFieldNumber is the highest valid number of an optional field.
const maxFieldNumber = 1 << 16

// FieldIf codes an optional field, similar to a Kafka tagged field: its number, its length, and whatever
// content codes. The encoding omits it unless isSet is true. The decoding calls content if it is present.
//
// Optional fields must follow all other content of the message, in increasing order of their numbers,
// which start at 1. A number must never be reused with a different meaning.
func (c *Codec) FieldIf(number int, isSet bool, content func()) {
	if c.decoding {
		c.decodeField(number, content)
	} else if isSet {
		c.encodeField(number, content)
	}
}

// Field is like [Codec.FieldIf], but the encoding omits a field whose content has only zero bytes,
// such as 0, an empty string or an empty list.
func (c *Codec) Field(number int, content func()) {
	if c.decoding {
		c.decodeField(number, content)
		return
	}
	start := len(c.buf)
	size := c.encodeField(number, content)
	if !slices.ContainsFunc(c.buf[len(c.buf)-size:], func(b byte) bool { return b != 0 }) {
		c.buf = c.buf[:start]
	}
}

// FieldWith is like [Codec.FieldIf], and the decoding sets *isSet to whether the field is present.
func (c *Codec) FieldWith(number int, isSet *bool, content func()) {
	if c.decoding {
		*isSet = c.decodeField(number, content)
	} else if *isSet {
		c.encodeField(number, content)
	}
}

// Flag codes an optional bool, which is omitted if it is false.
func (c *Codec) Flag(number int, v *bool) { c.FieldIf(number, *v, func() { c.Bool(v) }) }

// OptionalInt64 codes an optional 64-bit integer, which is omitted if it is 0.
func (c *Codec) OptionalInt64[T ~int64 | ~uint64](number int, v *T) {
	c.FieldIf(number, *v != 0, func() { c.Int64(v) })
}

// OptionalString codes an optional string, which is omitted if it is empty.
func (c *Codec) OptionalString(number int, v *string, limit int) {
	c.FieldIf(number, *v != "", func() { c.String(v, limit) })
}

// Column codes an optional field with further values for all elements of a list that has been coded before.
// It yields the elements for the caller to code. The encoding omits the field unless isSet is true for one.
func (c *Codec) Column[T any](number int, list []T, isSet func(*T) bool) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		needed := false
		for i := 0; i < len(list) && !needed && !c.decoding; i++ {
			needed = isSet(&list[i])
		}
		c.FieldIf(number, needed, func() {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		})
	}
}

// SparseColumn is like [Codec.Column], but the field has only the elements for which isSet is true, each
// after its index as an int32. The decoding ignores the values for an index that the list does not have.
func (c *Codec) SparseColumn[T any](number int, list []T, isSet func(*T) bool) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		c.FieldIf(number, true, func() {
			for i := 0; i < len(list) && !c.decoding; i++ {
				if isSet(&list[i]) {
					c.writer().Int32(int32(i))
					if !yield(&list[i]) {
						return
					}
				}
			}
			for r := c.reader(); c.decoding && r.Left() > 0 && r.err == nil; {
				if !yield(elementOrSpare(list, int(r.Int32()))) {
					return
				}
			}
		})
	}
}

func elementOrSpare[T any](list []T, i int) *T {
	if i < 0 || i >= len(list) {
		return new(T)
	}
	return &list[i]
}

// encodeField returns the size of the content. It omits the field if that is 0.
func (c *Codec) encodeField(number int, content func()) (size int) {
	start := len(c.buf)
	c.writer().Count(number)
	at := len(c.buf)
	c.writer().Uint8(0) // most lengths fit in one byte
	content()
	size = len(c.buf) - at - 1
	switch {
	case size == 0:
		c.buf = c.buf[:start]
	case size < 0x80:
		c.buf[at] = byte(size)
	default:
		var length [binary.MaxVarintLen64]byte
		c.buf = slices.Replace(c.buf, at, at+1, binary.AppendUvarint(length[:0], uint64(size))...)
	}
	return size
}

// decodeField reports whether the field is present. content must read all of it, or nothing.
func (c *Codec) decodeField(number int, content func()) bool {
	if c.off == len(c.buf) {
		return false
	}
	size, found := c.reader().seekField(uint64(number))
	if !found {
		return false
	}
	message, start := c.buf, c.off
	c.buf = message[:start+size]
	content()
	if c.off > start {
		c.err = c.reader().Done()
	}
	c.buf, c.off = message, start+size
	return true
}

// Finish ends the decoding of a message between processes: it skips the remaining optional fields, which
// newer releases have added. It returns the first error encountered, or nil.
func (r *Reader) Finish() error {
	r.seekField(maxFieldNumber + 1)
	return r.err
}

// seekField skips the fields with lower numbers than want. If the next one has that number, it reads its header.
func (r *Reader) seekField(want uint64) (size int, found bool) {
	for r.err == nil && r.Left() > 0 {
		start := r.off
		number, size := r.readUvarint(), r.readUvarint()
		switch {
		case r.err != nil:
		case number <= uint64(r.lastField) || number > maxFieldNumber || size > uint64(r.Left()):
			r.Failf("field %d of %d bytes, after field %d; %d bytes are left", number, size, r.lastField, r.Left())
		case number > want:
			r.off = start
			return 0, false
		case number == want:
			r.lastField = int32(number)
			return int(size), true
		default:
			r.lastField = int32(number)
			r.off += int(size)
		}
	}
	return 0, false
}

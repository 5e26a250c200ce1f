package wire

import (
	"encoding/binary"
	"slices"
)

// A Writer encodes a message by appending fields to a buffer. The zero value is ready to use.
type Writer Codec

// NewWriter returns a Writer that appends to b, which may be nil.
func NewWriter(b []byte) *Writer { return &Writer{buf: b} }

// Codec returns w as a Codec, which appends to the same buffer.
func (w *Writer) Codec() *Codec { return (*Codec)(w) }

// Write appends a value that has a layout.
func (w *Writer) Write[T any](v T, layout func(*T, *Codec)) { layout(&v, w.Codec()) }

// Bytes returns the encoded message. The slice is valid until the next write.
func (w *Writer) Bytes() []byte { return w.buf }

// Grow ensures that n more bytes can be written without another allocation.
func (w *Writer) Grow(n int) { w.buf = slices.Grow(w.buf, n) }

// Uint8 appends one byte.
func (w *Writer) Uint8(v uint8) { w.buf = append(w.buf, v) }

// Bool appends 1 for true and 0 for false.
func (w *Writer) Bool(v bool) {
	if v {
		w.Uint8(1)
	} else {
		w.Uint8(0)
	}
}

// Int16 appends a big-endian 16-bit integer.
func (w *Writer) Int16(v int16) { w.buf = binary.BigEndian.AppendUint16(w.buf, uint16(v)) }

// Int32 appends a big-endian 32-bit integer.
func (w *Writer) Int32(v int32) { w.buf = binary.BigEndian.AppendUint32(w.buf, uint32(v)) }

// Int64 appends a big-endian 64-bit integer.
func (w *Writer) Int64(v int64) { w.buf = binary.BigEndian.AppendUint64(w.buf, uint64(v)) }

// Count appends the length of a list as an unsigned varint. The length must not be negative.
func (w *Writer) Count(n int) { w.buf = binary.AppendUvarint(w.buf, uint64(n)) }

// Blob appends a length-prefixed byte slice. The prefix is 0 for a nil slice and len(b)+1
// otherwise, so a reader can distinguish nil from empty.
func (w *Writer) Blob(b []byte) {
	if b == nil {
		w.Count(0)
		return
	}
	w.Count(len(b) + 1)
	w.buf = append(w.buf, b...)
}

// String appends a length-prefixed string.
func (w *Writer) String(s string) {
	w.Count(len(s))
	w.buf = append(w.buf, s...)
}

// ID appends a 16-byte identifier, with no length prefix.
func (w *Writer) ID(id [16]byte) { w.buf = append(w.buf, id[:]...) }

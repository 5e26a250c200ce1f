package wire

import (
	"encoding/binary"
	"iter"
	"maps"
	"math"
	"slices"
)

// NoLimit is the limit of a string or list that only the size of its message bounds.
const NoLimit = math.MaxInt32

// A Codec either encodes or decodes, so that one method describes both directions of a message. It has
// the formats, limits and sticky errors of [Writer] and [Reader]. Limits apply only to decoding.
//
// Encoding never writes to the values, which other goroutines may therefore read or encode meanwhile.
type Codec struct {
	buf       []byte
	off       int   // of the next byte to decode
	err       error // the first decoding error
	lastField int32 // the number of the last optional field that was decoded or skipped
	decoding  bool
}

// A Message passes each of its fields to a Codec, in the order of their encoding.
type Message interface {
	Layout(c *Codec)
}

// A MessageOf is the pointer to a message type M.
type MessageOf[M any] interface {
	*M
	Message
}

// Encode returns the encoding of m.
func Encode(m Message) []byte {
	var c Codec
	m.Layout(&c)
	return c.buf
}

// Decode decodes a whole message, and skips the optional fields that it does not know. Byte slices
// in the result alias b.
func Decode[M any, P MessageOf[M]](b []byte) (M, error) {
	var state struct { // both escape, and one struct makes that a single allocation
		c Codec
		m M
	}
	state.c = Codec{buf: b, decoding: true}
	P(&state.m).Layout(&state.c)
	err := state.c.reader().Finish()
	return state.m, err
}

func (c *Codec) reader() *Reader { return (*Reader)(c) }
func (c *Codec) writer() *Writer { return (*Writer)(c) }

// has reports whether n more bytes can be decoded. Unlike a call that may fail, it and next are inlined.
func (c *Codec) has(n int) bool { return c.err == nil && n <= len(c.buf)-c.off }

// next consumes n bytes. The capacity of the result is clipped, so appending to it cannot overwrite the message.
func (c *Codec) next(n int) []byte {
	c.off += n
	return c.buf[c.off-n : c.off : c.off]
}

func (c *Codec) failShort(n int) { c.reader().Failf("%d bytes wanted, %d left", n, len(c.buf)-c.off) }

// Decoding reports the direction. A layout needs it for a value whose form in memory is not that on the wire.
func (c *Codec) Decoding() bool { return c.decoding }

// Check makes the decoding fail unless ok is true. what names the invalid value.
func (c *Codec) Check(ok bool, what string) {
	if c.decoding && !ok {
		c.reader().Failf("invalid %s", what)
	}
}

// Fail makes the decoding fail with err, unless that is nil or the decoding has already failed.
func (c *Codec) Fail(err error) {
	if c.decoding && c.err == nil {
		c.err = err
	}
}

// Grow ensures that n more bytes can be encoded without another allocation.
func (c *Codec) Grow(n int) {
	if !c.decoding {
		c.writer().Grow(n)
	}
}

// Bool codes one byte, which is 0 or 1.
func (c *Codec) Bool(v *bool) {
	if c.decoding {
		*v = c.reader().Bool()
	} else {
		c.writer().Bool(*v)
	}
}

// Bits codes up to eight bools in one byte, the first in the lowest bit. The other bits must be 0.
func (c *Codec) Bits(v ...*bool) {
	var set uint8
	if c.decoding {
		set = c.reader().Flags(1<<len(v) - 1)
	}
	for i, bit := range v {
		if c.decoding {
			*bit = set&(1<<i) != 0
		} else if *bit {
			set |= 1 << i
		}
	}
	if !c.decoding {
		c.writer().Uint8(set)
	}
}

// Uint8 codes one byte.
func (c *Codec) Uint8[T ~uint8 | ~int8 | ~int](v *T) {
	switch {
	case !c.decoding:
		c.writer().Uint8(uint8(*v))
	case c.has(1):
		*v = T(c.next(1)[0])
	default:
		c.failShort(1)
	}
}

// Int16 codes a 16-bit integer.
func (c *Codec) Int16[T ~int16](v *T) {
	switch {
	case !c.decoding:
		c.writer().Int16(int16(*v))
	case c.has(2):
		*v = T(binary.BigEndian.Uint16(c.next(2)))
	default:
		c.failShort(2)
	}
}

// Int32 codes a 32-bit integer.
func (c *Codec) Int32[T ~int32 | ~int](v *T) {
	switch {
	case !c.decoding:
		c.writer().Int32(int32(*v))
	case c.has(4):
		*v = T(int32(binary.BigEndian.Uint32(c.next(4))))
	default:
		c.failShort(4)
	}
}

// Int64 codes a 64-bit integer.
func (c *Codec) Int64[T ~int64 | ~uint64](v *T) {
	switch {
	case !c.decoding:
		c.writer().Int64(int64(*v))
	case c.has(8):
		*v = T(binary.BigEndian.Uint64(c.next(8)))
	default:
		c.failShort(8)
	}
}

// Int codes an int in 64 bits. The decoding fails if the value does not fit, as on a 32-bit platform.
func (c *Codec) Int(v *int) {
	wide := int64(*v)
	c.Int64(&wide)
	if c.decoding {
		*v = int(wide)
		c.Check(int64(*v) == wide, "integer for this platform")
	}
}

// ID codes a 16-byte identifier.
func (c *Codec) ID[T ~[16]byte](v *T) {
	switch {
	case !c.decoding:
		c.writer().ID(*v)
	case c.has(16):
		*v = T([16]byte(c.next(16))) // a direct conversion crashes the analyzer nilness
	default:
		c.failShort(16)
	}
}

// String codes a string of at most limit bytes.
func (c *Codec) String(v *string, limit int) {
	if c.decoding {
		*v = c.reader().String(limit)
	} else {
		c.writer().String(*v)
	}
}

// Text is like String, but the encoding truncates a longer string.
func (c *Codec) Text(v *string, limit int) {
	if c.decoding {
		*v = c.reader().String(limit)
	} else {
		c.writer().String((*v)[:min(len(*v), limit)])
	}
}

// Blob codes a byte slice of at most limit bytes, which may be nil. The decoded one aliases the message.
func (c *Codec) Blob(v *[]byte, limit int) {
	if c.decoding {
		*v = c.reader().Blob(limit)
	} else {
		c.writer().Blob(*v)
	}
}

// Nested codes a message with its own optional fields, as a blob.
func (c *Codec) Nested[M any, P MessageOf[M]](m *M) {
	if !c.decoding {
		c.writer().Blob(Encode(P(m)))
		return
	}
	var err error
	*m, err = Decode[M, P](c.reader().Blob(NoLimit))
	c.Fail(err)
}

// New returns *v, which the decoding allocates first.
func (c *Codec) New[T any](v **T) *T {
	if c.decoding {
		*v = new(T)
	}
	return *v
}

// HasValue codes and reports whether *v is not nil. If so, the decoding allocates it.
func (c *Codec) HasValue[T any](v **T) bool {
	has := *v != nil
	c.Bool(&has)
	if has {
		c.New(v)
	}
	return has
}

// HasList codes and reports whether *v is not nil. If so, it stays non-nil when an empty list is decoded into it.
func (c *Codec) HasList[T any](v *[]T) bool {
	has := *v != nil
	c.Bool(&has)
	if has && c.decoding {
		*v = []T{}
	}
	return has
}

// List codes the length of a list, with the checks of [Reader.Count], and yields its elements for the
// caller to code. The decoding reuses the memory of *v, so a nil list stays nil if it is empty.
func (c *Codec) List[T any](v *[]T, limit, minSize int) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		c.length(v, limit, minSize)
		for i := 0; i < len(*v) && c.err == nil; i++ {
			if !yield(&(*v)[i]) {
				return
			}
		}
	}
}

func (c *Codec) length[T any](v *[]T, limit, minSize int) {
	if !c.decoding {
		c.writer().Count(len(*v))
		c.writer().Grow(len(*v) * minSize)
		return
	}
	n := c.reader().Count(limit, minSize)
	if n > cap(*v) {
		*v = make([]T, n)
		return
	}
	*v = (*v)[:n]
	clear(*v)
}

// Int16s codes a list of 16-bit integers.
func (c *Codec) Int16s[T ~int16](v *[]T, limit int) {
	for n := range c.List(v, limit, 2) {
		c.Int16(n)
	}
}

// Int32s codes a list of 32-bit integers.
func (c *Codec) Int32s[T ~int32](v *[]T, limit int) {
	for n := range c.List(v, limit, 4) {
		c.Int32(n)
	}
}

// IDs codes a list of 16-byte identifiers.
func (c *Codec) IDs[T ~[16]byte](v *[]T, limit int) {
	for id := range c.List(v, limit, 16) {
		c.ID(id)
	}
}

// Strings codes a list of at most limit strings, each of at most maxBytes.
func (c *Codec) Strings(v *[]string, limit, maxBytes int) {
	for s := range c.List(v, limit, 1) {
		c.String(s, maxBytes)
	}
}

// Map is like [Codec.List] for the entries of a map, which it encodes in the order of compare.
func (c *Codec) Map[K comparable, V any](m *map[K]V, limit, minSize int, compare func(a, b K) int) iter.Seq2[*K, *V] {
	return func(yield func(*K, *V) bool) {
		keys := slices.SortedFunc(maps.Keys(*m), compare)
		for key := range c.List(&keys, limit, minSize) {
			var value V
			if !c.decoding {
				value = (*m)[*key]
			} else if *m == nil {
				*m = make(map[K]V, len(keys))
			}
			if !yield(key, &value) {
				return
			}
			if c.decoding {
				(*m)[*key] = value
			}
		}
	}
}

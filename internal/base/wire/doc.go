// Package wire (engine internals) provides the primitives for encoding and decoding messages.
// Applications should not import it.
//
// A message has one method, which a [Codec] runs in either direction:
//
//	func (m *Position) Layout(c *wire.Codec) {
//		c.Int64(&m.Offset)
//		c.String(&m.Metadata, maxMetadataBytes)
//		c.Flag(1, &m.Pending)
//	}
//
// Messages evolve by gaining optional fields at the end ([Codec.FieldIf]), and [Decode] skips those that
// newer releases have added.
//
// Stored formats use a [Writer] and a [Reader], because their decoders accept more versions than their encoders
// write. They finish with [Reader.Done], because silently dropping unknown fields would lose data. A part that they
// share with messages has only its layout ([Writer.Write], [Reader.Read]).
//
// Integers are big-endian. Lengths and counts are unsigned varints. Each length and count is validated
// against the unread bytes and the caller's limit before any memory is allocated.
//
// Errors are sticky: after the first one, all decoded values are zero, so a decoder checks for errors once.
//
// This package defines no messages. Each package describes its own.
package wire

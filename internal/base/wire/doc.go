// Package wire (engine internals) provides the primitives for encoding and decoding messages.
// Applications should not import it.
//
// Integers are big-endian. Lengths and counts are unsigned varints. A [Reader] validates each
// length and count against the unread bytes and the caller's limit before it allocates memory.
//
// Errors are sticky: after its first error a [Reader] returns zero values, so a decoder can read
// all of its fields and check for errors once, with [Reader.Done].
//
// Messages evolve by gaining optional fields at the end ([Writer.Field]). A decoder for messages
// between processes finishes with [Reader.Rest], which skips fields added by newer releases. A
// decoder for stored data finishes with [Reader.Done] instead, because silently dropping unknown
// fields would lose data.
//
// This package defines no messages. Each package encodes its own.
package wire

package tcp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A message is sent as one or more fragments, and fragments of different messages may be
// interleaved. Each fragment starts with the following header. All integers are big-endian.
//
//	offset  bytes
//	     0      4  length of the fragment, excluding the header
//	     4      1  fragment type
//	     5      1  Frame.Kind
//	     6      2  flags; bit 0 marks the last fragment of a message
//	     8      4  call ID; in a goaway, the ID of the last accepted call
//	    12      4  total length of the message; set only in its first fragment
//	    16      4  CRC-32C of the length table and Head bytes in this fragment
//	    20      4  CRC-32C of bytes 0 to 19
//
// A message consists of a length table, Head, and the elements of Data. The table is a sequence of
// uvarints: the length of Head, the number of Data elements, and the length of each element. The
// whole table must be in the first fragment.
//
// A sender abandons a message by sending its last fragment before the total length is reached.
const (
	headerSize      = 24
	maxFragmentSize = 256 << 10
	flagEnd         = 1
)

// A fragmentType identifies the purpose of a fragment. The types up to typeRefused start a message.
// Those after typeContinuation are control fragments, which have no payload.
type fragmentType uint8

const (
	typeRequest fragmentType = 1 + iota
	typeResponse
	typeError        // Head is the text of the handler's error
	typeRefused      // Head is one byte, the refusal
	typeContinuation // a later fragment of a message
	typeCancel       // the caller has abandoned the call
	typePing
	typePong
	typeGoaway // the node accepts no more calls on this connection
)

// startsMessage reports whether t is the type of a message's first fragment.
func (t fragmentType) startsMessage() bool { return t >= typeRequest && t <= typeRefused }

// A header is a decoded fragment header.
type header struct {
	length   int
	typ      fragmentType
	kind     uint8
	end      bool // last fragment of its message
	callID   uint32
	totalLen int
	checksum uint32
}

// errProtocol is wrapped by every error caused by invalid bytes from a peer.
var errProtocol = errors.New("the peer does not keep to the protocol")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// put encodes h into b, including the header checksum.
func (h header) put(b *[headerSize]byte) {
	binary.BigEndian.PutUint32(b[0:], uint32(h.length))
	b[4], b[5] = byte(h.typ), h.kind
	flags := uint16(0)
	if h.end {
		flags = flagEnd
	}
	binary.BigEndian.PutUint16(b[6:], flags)
	binary.BigEndian.PutUint32(b[8:], h.callID)
	binary.BigEndian.PutUint32(b[12:], uint32(h.totalLen))
	binary.BigEndian.PutUint32(b[16:], h.checksum)
	binary.BigEndian.PutUint32(b[20:], crc32.Checksum(b[:20], castagnoli))
}

// parseHeader decodes and validates a fragment header.
func parseHeader(b *[headerSize]byte) (header, error) {
	if crc32.Checksum(b[:20], castagnoli) != binary.BigEndian.Uint32(b[20:]) {
		return header{}, fmt.Errorf("%w: bad checksum of a header", errProtocol)
	}
	length, totalLen := binary.BigEndian.Uint32(b[0:]), binary.BigEndian.Uint32(b[12:])
	flags := binary.BigEndian.Uint16(b[6:])
	h := header{
		length: int(min(length, maxFragmentSize)), typ: fragmentType(b[4]), kind: b[5], end: flags&flagEnd != 0,
		callID: binary.BigEndian.Uint32(b[8:]), totalLen: int(min(totalLen, 1<<31-1)), checksum: binary.BigEndian.Uint32(b[16:]),
	}
	switch {
	case length > maxFragmentSize:
		return header{}, fmt.Errorf("%w: fragment of %d bytes", errProtocol, length)
	case h.typ < typeRequest || h.typ > typeGoaway:
		return header{}, fmt.Errorf("%w: fragment of unknown type %d", errProtocol, h.typ)
	case flags&^flagEnd != 0:
		return header{}, fmt.Errorf("%w: unknown flags %#x", errProtocol, flags)
	case h.typ.startsMessage() && h.totalLen < h.length, !h.typ.startsMessage() && h.totalLen != 0:
		return header{}, fmt.Errorf("%w: message of %d bytes in a fragment of %d bytes", errProtocol, totalLen, length)
	case h.typ > typeContinuation && h.length != 0:
		return header{}, fmt.Errorf("%w: fragment of type %d has %d bytes", errProtocol, h.typ, length)
	}
	return h, nil
}

// A refusal is the reason why a node did not handle a request. Zero means that the request was not
// refused.
type refusal uint8

const (
	refusedBusy refusal = 1 + iota
	refusedTooLarge
	refusedClosing
	refusedAbandoned // local only, never sent: the caller no longer waits for this response
	refusedUnknownKind
)

func (r refusal) String() string {
	switch r {
	case refusedBusy:
		return "the node is busy"
	case refusedTooLarge:
		return "the request is too large"
	case refusedClosing:
		return "the node is closing"
	case refusedUnknownKind:
		return "the node does not know this kind of message"
	default:
		return fmt.Sprintf("reason %d", uint8(r))
	}
}

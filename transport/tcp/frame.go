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
	fragmentHeaderSize = 24
	maxFragmentSize    = 256 << 10
	flagLastFragment   = 1
)

// A fragmentType identifies the purpose of a fragment. The types up to fragmentRefused start a
// message. Those after fragmentContinuation are control fragments, which have no payload.
type fragmentType uint8

const (
	fragmentRequest fragmentType = 1 + iota
	fragmentResponse
	fragmentError        // Head is the text of the handler's error
	fragmentRefused      // Head is one byte, the refusal
	fragmentContinuation // a later fragment of a message
	fragmentCancel       // the caller has abandoned the call
	fragmentPing
	fragmentPong
	fragmentGoaway // the node accepts no more calls on this connection
)

// startsMessage reports whether t is the type of a message's first fragment.
func (t fragmentType) startsMessage() bool { return t >= fragmentRequest && t <= fragmentRefused }

// A fragmentHeader is a decoded fragment header.
type fragmentHeader struct {
	length         int
	typ            fragmentType
	messageKind    uint8
	isLastFragment bool // last fragment of its message
	callID         uint32
	messageLen     int
	checksum       uint32
}

// errProtocolViolation is wrapped by every error caused by invalid bytes from a peer.
var errProtocolViolation = errors.New("the peer does not keep to the protocol")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeTo encodes h into b, including the header checksum.
func (h fragmentHeader) encodeTo(b *[fragmentHeaderSize]byte) {
	binary.BigEndian.PutUint32(b[0:], uint32(h.length))
	b[4], b[5] = byte(h.typ), h.messageKind
	flags := uint16(0)
	if h.isLastFragment {
		flags = flagLastFragment
	}
	binary.BigEndian.PutUint16(b[6:], flags)
	binary.BigEndian.PutUint32(b[8:], h.callID)
	binary.BigEndian.PutUint32(b[12:], uint32(h.messageLen))
	binary.BigEndian.PutUint32(b[16:], h.checksum)
	binary.BigEndian.PutUint32(b[20:], crc32.Checksum(b[:20], castagnoli))
}

// parseFragmentHeader decodes and validates a fragment header.
func parseFragmentHeader(b *[fragmentHeaderSize]byte) (fragmentHeader, error) {
	if crc32.Checksum(b[:20], castagnoli) != binary.BigEndian.Uint32(b[20:]) {
		return fragmentHeader{}, fmt.Errorf("%w: bad checksum of a header", errProtocolViolation)
	}
	length, totalLen := binary.BigEndian.Uint32(b[0:]), binary.BigEndian.Uint32(b[12:])
	flags := binary.BigEndian.Uint16(b[6:])
	h := fragmentHeader{
		length: int(min(length, maxFragmentSize)), typ: fragmentType(b[4]), messageKind: b[5], isLastFragment: flags&flagLastFragment != 0,
		callID: binary.BigEndian.Uint32(b[8:]), messageLen: int(min(totalLen, 1<<31-1)), checksum: binary.BigEndian.Uint32(b[16:]),
	}
	switch {
	case length > maxFragmentSize:
		return fragmentHeader{}, fmt.Errorf("%w: fragment of %d bytes", errProtocolViolation, length)
	case h.typ < fragmentRequest || h.typ > fragmentGoaway:
		return fragmentHeader{}, fmt.Errorf("%w: fragment of unknown type %d", errProtocolViolation, h.typ)
	case flags&^flagLastFragment != 0:
		return fragmentHeader{}, fmt.Errorf("%w: unknown flags %#x", errProtocolViolation, flags)
	case h.typ.startsMessage() && h.messageLen < h.length, !h.typ.startsMessage() && h.messageLen != 0:
		return fragmentHeader{}, fmt.Errorf("%w: message of %d bytes in a fragment of %d bytes", errProtocolViolation, totalLen, length)
	case h.typ > fragmentContinuation && h.length != 0:
		return fragmentHeader{}, fmt.Errorf("%w: fragment of type %d has %d bytes", errProtocolViolation, h.typ, length)
	}
	return h, nil
}

// A refusalReason is the reason why a node did not handle a request. Zero means that the request
// was not refused.
type refusalReason uint8

const (
	refusedBusy refusalReason = 1 + iota
	refusedTooLarge
	refusedClosing
	refusedCallAbandoned // local only, never sent: the caller no longer waits for this response
	refusedUnknownKind
)

func (r refusalReason) String() string {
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

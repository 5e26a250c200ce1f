package tcp

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/samsalog/samsa/transport"
)

// A connection starts with a handshake in which each side sends one preface, the dialer first:
//
//	"SMSA", wire version (1 byte), flags (1), body length (2), body, CRC-32C of all preceding bytes (4)
//
// The body is a sequence of fields in increasing order of their numbers. Each has a number (1
// byte), a length (uvarint) and that many bytes. Empty fields are omitted, and readers skip unknown
// fields.
const (
	magic          = "SMSA"
	wireVersion    = 1
	maxPrefaceSize = 4 << 10
	maxRefusalText = 1 << 10
)

// Numbers of the preface fields.

const (
	fieldFrom       = 1 + iota // the sender's address
	fieldTo                    // the address that was dialed
	fieldFeatures              // reserved for 8 bytes of feature flags
	fieldMaxMessage            // the largest message that the sender accepts
	fieldSoftware              // the name of the sender's software; informational only
	fieldClass                 // one byte, the trafficClass; omitted for classUrgent
	fieldRefusal               // text that explains why the connection is refused
)

// A preface is the handshake message that each side sends at the start of a connection.
type preface struct {
	from, to   transport.Addr
	maxMessage int
	software   string
	class      trafficClass
	refusal    string
}

// append appends the encoding of p to b.
func (p preface) append(b []byte) []byte {
	start := len(b)
	b = append(b, magic...)
	b = append(b, wireVersion, 0, 0, 0)
	field := func(n byte, v string) {
		if v != "" {
			b = append(b, n)
			b = binary.AppendUvarint(b, uint64(len(v)))
			b = append(b, v...)
		}
	}
	field(fieldFrom, string(p.from))
	field(fieldTo, string(p.to))
	field(fieldMaxMessage, string(binary.BigEndian.AppendUint32(nil, uint32(p.maxMessage))))
	field(fieldSoftware, p.software)
	if p.class != classUrgent {
		field(fieldClass, string([]byte{byte(p.class)}))
	}
	field(fieldRefusal, p.refusal[:min(len(p.refusal), maxRefusalText)])
	binary.BigEndian.PutUint16(b[start+6:], uint16(len(b)-start-8))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

// readPreface reads and validates a preface. It never reads past the end of the preface.
func readPreface(r io.Reader) (preface, error) {
	b := make([]byte, 8, 256)
	if _, err := io.ReadFull(r, b[:4]); err != nil {
		return preface{}, err
	}
	if b[0] == 22 && b[1] == 3 { // the start of a TLS handshake record
		return preface{}, fmt.Errorf("%w: it begins with TLS, which this node does not use; set Config.TLS here too", errProtocol)
	}
	if string(b[:4]) != magic {
		return preface{}, fmt.Errorf("%w: it begins with %q", errProtocol, b[:4])
	}
	if _, err := io.ReadFull(r, b[4:]); err != nil {
		return preface{}, err
	}
	if b[4] != wireVersion {
		return preface{}, fmt.Errorf("%w: it has wire version %d, and this node has %d", errProtocol, b[4], wireVersion)
	}
	size := 8 + int(binary.BigEndian.Uint16(b[6:])) + 4
	if size > maxPrefaceSize {
		return preface{}, fmt.Errorf("%w: preface of %d bytes", errProtocol, size)
	}
	b = append(b, make([]byte, size-8)...)
	if _, err := io.ReadFull(r, b[8:]); err != nil {
		return preface{}, err
	}
	if crc32.Checksum(b[:size-4], castagnoli) != binary.BigEndian.Uint32(b[size-4:]) {
		return preface{}, fmt.Errorf("%w: bad checksum of the preface", errProtocol)
	}
	return parseFields(b[8 : size-4])
}

// parseFields decodes the body of a preface.
func parseFields(b []byte) (preface, error) {
	var p preface
	for last := byte(0); len(b) > 0; {
		number := b[0]
		size, n := binary.Uvarint(b[1:])
		if n <= 0 || size == 0 || size > uint64(len(b)-1-n) || number <= last {
			return preface{}, fmt.Errorf("%w: malformed preface", errProtocol)
		}
		v := b[1+n : 1+n+int(size)]
		b, last = b[1+n+int(size):], number
		switch number {
		case fieldFrom:
			p.from = transport.Addr(v)
		case fieldTo:
			p.to = transport.Addr(v)
		case fieldMaxMessage:
			if len(v) != 4 || v[0] > 127 {
				return preface{}, fmt.Errorf("%w: malformed preface", errProtocol)
			}
			p.maxMessage = int(binary.BigEndian.Uint32(v))
		case fieldSoftware:
			p.software = string(v)
		case fieldClass:
			if v[0] < byte(numClasses) {
				p.class = trafficClass(v[0])
			}
		case fieldRefusal:
			p.refusal = string(v)
		}
	}
	return p, nil
}
